// Command web-server is an ordinary net/http service on a host of its own, instead of the
// kernel's network. Only the beginning of run, up to its listener, and one line at the end
// are for that.
//
//	web-server --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 &
//	curl http://10.77.0.2/
//
// To look at: the operator chooses the device, by flags or by the environment (RINGTAIL_HAL).
// After SIGINT or SIGTERM the server finishes requests, and then the host delivers them, so a slow
// client gets its whole response. RINGTAIL_DEBUG names a socket for ringtail ss and ringtail dump,
// and --metrics opens a port for Prometheus.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "web-server:", err)
		if ctx.Err() == nil { // after a signal, a peer that has vanished is no reason to fail
			os.Exit(1)
		}
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("web-server", flag.ExitOnError)
	listen := fs.String("listen", ":80", "serve at this `address`")
	metrics := fs.String("metrics", "", "serve /metrics at this `address`, without authentication")
	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		return err
	}
	cfg.RegisterAllFlags("", fs)
	fs.Usage = ringtail.Usage(fs)
	fs.Parse(args)
	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	stopDebug, err := debug.Serve(host, os.Getenv("RINGTAIL_DEBUG"))
	if err != nil {
		return err
	}
	defer stopDebug()
	if *metrics != "" {
		metricsServer, err := serveMetrics(host, *metrics, out)
		if err != nil {
			return err
		}
		defer metricsServer.Close()
	}
	ln, err := host.Net().Listen("tcp", *listen)
	if err != nil {
		return err
	}
	if err := host.Ready(ctx); err != nil {
		return err
	}
	fmt.Fprintln(out, "ready:", host.Addrs())

	server := &http.Server{Handler: site()}
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	limit, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(server.Shutdown(limit), host.Close())
}

func site() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello", r.RemoteAddr)
	})
	mux.HandleFunc("POST /echo", func(w http.ResponseWriter, r *http.Request) {
		// Otherwise an HTTP/1 server discards the rest of the request when the response begins.
		http.NewResponseController(w).EnableFullDuplex()
		io.Copy(w, r.Body) // an error means that the client has gone
	})
	return mux
}
