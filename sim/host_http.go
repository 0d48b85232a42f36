package sim

import (
	"context"
	"errors"
	"net"
	"net/http"
)

// StartHTTP serves HTTP on port 80 of the host until the host crashes or the world ends, and
// returns the URL, http://name. It is a convenience for tests, like [net/http/httptest.NewServer].
// A [HostConfig].Program should instead call [http.Serve] with a listener from its [Process].
// StartHTTP panics if the port is in use.
func (h *Host) StartHTTP(handler http.Handler) (url string) {
	ln, err := h.Net().Listen("tcp", ":80")
	if !errors.Is(err, net.ErrClosed) { // else the host is down
		must(err)
		go http.Serve(ln, handler)
	}
	return "http://" + h.name
}

// HTTPClient returns an HTTP client that connects from the host. The client remains usable after
// the host restarts. Like any [http.Client], it has no timeout unless you set one.
func (h *Host) HTTPClient() *http.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		return h.Net().DialContext(ctx, network, addr)
	}
	return &http.Client{Transport: &http.Transport{DialContext: dial}}
}
