package debug

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/ringtail-net/ringtail/hal/wrap"
)

// A FaultSetter changes the faults of its link on request: a ringtail.Host or a stack.Host.
type FaultSetter interface {
	Host
	SetFaults(spec string) error
}

// maxFaultSpec is the size limit of a request's body, in bytes. A spec with every key has about 150.
const maxFaultSpec = 4096

// Faults returns a handler that shows and changes the faults of the host's link. `ringtail faults` requests it at the path
// /faults. A PUT or a POST replaces the faults by the spec in its body ([wrap.ParseFaults]), and "off" removes them:
//
//	curl --unix-socket /run/shop.sock -X PUT -d drop=5%,delay=40ms http://localhost/faults
//
// These requests and a GET return the current faults as JSON. "changeable" is false for a host that was opened without faults:
//
//	{"faults":"drop=5%,delay=40ms","changeable":true}
//
// Errors are plain text. The status is 400 for a bad spec, and 409 if the host refuses the change. It is 403 for every
// request that has not arrived through a Unix socket, such as one of [Listen]: all users of the machine, and the pages in
// their browsers, can reach a loopback address.
func Faults(h FaultSetter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, ok := r.Context().Value(http.LocalAddrContextKey).(*net.UnixAddr); !ok {
			http.Error(w, "faults are served through a Unix socket only", http.StatusForbidden)
			return
		}
		switch r.Method {
		case http.MethodGet, http.MethodHead:
		case http.MethodPut, http.MethodPost:
			if status, err := setFaults(h, http.MaxBytesReader(w, r.Body, maxFaultSpec)); err != nil {
				http.Error(w, err.Error(), status)
				return
			}
		default:
			w.Header().Set("Allow", "GET, HEAD, PUT, POST")
			http.Error(w, http.StatusText(http.StatusMethodNotAllowed), http.StatusMethodNotAllowed)
			return
		}
		var current string
		for _, i := range counters(h).Interfaces {
			current = cmp.Or(current, i.Faults)
		}
		if current != "" && current != "off" {
			setPacketWarning(w, h)
		}
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(struct { // fails only with the connection
			Faults     string `json:"faults"`
			Changeable bool   `json:"changeable"`
		}{cmp.Or(current, "off"), current != ""})
	})
}

// setFaults applies the spec in the body of a request. With an error it returns the status of the response.
func setFaults(h FaultSetter, body io.Reader) (status int, err error) {
	text, err := io.ReadAll(body)
	if err != nil {
		return http.StatusBadRequest, err
	}
	spec := strings.TrimSpace(string(text))
	if spec == "" { // more likely a mistake of the client than a wish
		return http.StatusBadRequest, errors.New("the body is empty: send a list such as drop=5%,delay=40ms, or off")
	}
	if err = h.SetFaults(spec); errors.Is(err, wrap.ErrFaults) {
		return http.StatusBadRequest, err
	}
	return http.StatusConflict, err
}
