package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
)

// serveMetrics serves /metrics until the caller closes the server. Anyone who reaches the port can
// read it, so don't add the other handlers of package debug.
func serveMetrics(host *ringtail.Host, address string, out io.Writer) (*http.Server, error) {
	ln, err := net.Listen("tcp", address) // the kernel's socket still works if the host is in trouble
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	fmt.Fprintf(out, "metrics: http://%v/metrics\n", ln.Addr())
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", debug.Metrics(host))
	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second}
	go server.Serve(ln)
	return server, nil
}
