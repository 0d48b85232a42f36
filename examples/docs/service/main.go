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
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/debug"
)

func main() {
	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		log.Fatal(err)
	}
	cfg.RegisterAllFlags("", flag.CommandLine)
	flag.Usage = ringtail.Usage(flag.CommandLine)
	flag.Parse()
	host, err := ringtail.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	stopDebug, err := debug.Serve(host, os.Getenv("RINGTAIL_DEBUG")) // for ringtail ss, if it's set
	if err != nil {
		log.Fatal(errors.Join(err, host.Close()))
	}
	defer stopDebug()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	starting, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	if err = host.Ready(starting); err == nil { // waits for the addresses
		err = serve(ctx, host.Net())
	}
	if err := errors.Join(err, host.Close()); err != nil { // delivers the last responses
		log.Print(err)
		if ctx.Err() == nil { // after a signal, a client that has vanished is no reason to fail
			os.Exit(1)
		}
	}
}

// serve runs the service until ctx is canceled. It makes all its listeners and dials through n.
func serve(ctx context.Context, n *api.Net) error {
	ln, err := n.Listen("tcp", ":8080")
	if err != nil {
		return err
	}
	log.Println("listening on", ln.Addr())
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
