// Package httpclient makes clients of net/http whose connections leave by a host:
//
//	web := httpclient.New(host.Net())
//	defer web.CloseIdleConnections()
//	reply, err := web.Get("http://10.77.0.1/")
//
// It is a package of its own, not a method of the host, because a method would link net/http into
// every program that opens a host.
//
// The trap: the client keeps idle connections. Shutdown of a host waits for one up to 5 s after its
// last use, and then resets it. CloseIdleConnections ends them at once.
package httpclient

import (
	"net/http"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// New returns a client that dials and resolves names by n. The caller owns it and may change its
// fields, and those of its Transport, which is an [*http.Transport], before the first request.
//
// Everything has a limit: 10 s for a connection, 10 s for the TLS handshake, 30 s for the header of
// a response, which has at most 1 MiB, and 5 minutes for a whole request, including the body of the
// response. For longer downloads set Timeout to zero and give each request a context.
//
// The proxies that the environment names (HTTP_PROXY) are not used, because they are addresses of
// the machine's network.
func New(n *api.Net) *http.Client {
	dialer := api.Dialer{Net: n, Timeout: 10 * time.Second}
	return &http.Client{
		Timeout: 5 * time.Minute,
		Transport: &http.Transport{
			DialContext:            dialer.DialContext,
			ForceAttemptHTTP2:      true, // a DialContext turns HTTP/2 off otherwise
			TLSHandshakeTimeout:    10 * time.Second,
			ResponseHeaderTimeout:  30 * time.Second,
			ExpectContinueTimeout:  time.Second,
			MaxResponseHeaderBytes: 1 << 20,
			MaxIdleConns:           100,
			IdleConnTimeout:        90 * time.Second,
		},
	}
}
