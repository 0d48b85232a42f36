// Package httpclient creates net/http clients that connect through a Ringtail host:
//
//	web := httpclient.New(host.Net())
//	defer web.CloseIdleConnections()
//	resp, err := web.Get("http://10.77.0.1/")
//
// This is a separate package, rather than a method of the host, so that programs that only open a
// host do not link net/http.
package httpclient

import (
	"net/http"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// New returns a client that uses n to dial and to resolve names. Before the first request, the
// caller may change the client's fields and those of its Transport, which is an [*http.Transport].
//
// Every phase has a timeout: 10 s to connect, 10 s for the TLS handshake, 30 s for the response
// header, and 5 minutes for the whole request including the response body. The response header is
// limited to 1 MiB. For longer downloads, set Timeout to zero and give each request a context.
//
// The client ignores proxies from the environment (HTTP_PROXY), because their addresses belong to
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
