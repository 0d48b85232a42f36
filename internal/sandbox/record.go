package sandbox

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/gateway"
)

// An entry is a line of the record.
type entry struct {
	Time     time.Time      `json:"time"`
	Network  string         `json:"network"` // "tcp", "udp", "icmp" for a ping, or "dns" for a lookup
	To       netip.AddrPort `json:"to,omitzero"`
	Names    []string       `json:"names,omitempty"` // that was looked up, or all that have led to the address
	Addrs    []netip.Addr   `json:"addrs,omitempty"` // the answer of a lookup
	Sent     uint64         `json:"sent,omitzero"`   // bytes, by the guest
	Received uint64         `json:"received,omitzero"`
	Denied   bool           `json:"denied,omitzero"`
	Error    string         `json:"error,omitzero"`
}

// A record writes all entries to a file. Without one it prints the denials.
type record struct {
	file    *os.File
	denials io.Writer

	mu      sync.Mutex
	failed  error  // of the first write that failed
	printed string // the last denial
}

func (r *record) add(e entry, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Time, e.Denied = time.Now(), errors.Is(err, gateway.ErrDenied)
	if err != nil {
		e.Error = err.Error()
	}
	text := e.Error
	if e.Network == "icmp" {
		text = fmt.Sprint("ping ", e.To.Addr(), " ", err)
	} else if e.To.IsValid() {
		text = fmt.Sprint(e.Network, " ", e.To, " ", err)
	}
	if r.file != nil {
		r.failed = cmp.Or(r.failed, json.NewEncoder(r.file).Encode(e))
	} else if e.Denied && text != r.printed { // a client asks for a name twice, for IPv4 and IPv6
		fmt.Fprintln(r.denials, "sandbox:", text)
		r.printed = text
	}
}

// close returns an error if the file lacks entries.
func (r *record) close() error { return cmp.Or(r.failed, r.file.Close()) }
