// Command service is the program of docs/guides/start.md. It takes the flags and variables of a host:
//
//	service --hal tap:rt0 --addr 10.77.0.2/24
//
// The guide quotes everything below this comment, so change both together.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

// run opens the host that the operator has chosen, and serves until ctx is canceled.
func run(ctx context.Context) error {
	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		return err
	}
	cfg.RegisterAllFlags("", flag.CommandLine)
	flag.Parse()
	logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if !cfg.Verbose { // --verbose brings its own logger
		cfg.Logger = logger
	}
	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()

	starting, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err := host.Ready(starting); err != nil { // waits for the addresses
		return err
	}
	err = serve(ctx, host.Net(), logger)

	stopping, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(err, host.Shutdown(stopping)) // delivers the last responses
}

// serve is the service. It makes all its listeners and dials through n.
func serve(ctx context.Context, n *api.Net, logger *slog.Logger) error {
	ln, err := n.Listen("tcp", ":8080")
	if err != nil {
		return err
	}
	logger.Info("listening", "address", ln.Addr())
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello", r.RemoteAddr)
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(ln) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	stopping, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return server.Shutdown(stopping)
}
