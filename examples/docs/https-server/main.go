// Command https-server is the program of docs/guides/https.md: a net/http server with TLS on a Ringtail
// host. It reads cert.pem and key.pem from the current directory, and takes the flags of a host:
//
//	https-server --hal tap:rt0 --addr 10.77.0.2/24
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
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process

	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil { // RINGTAIL_HAL, RINGTAIL_ADDR, …
		return err
	}
	cfg.RegisterAllFlags("", flag.CommandLine) // --hal, --addr, …
	flag.Parse()

	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", ":443") // instead of net.Listen
	if err != nil {
		return err
	}
	if err := host.Ready(ctx); err != nil {
		return err
	}
	log.Println("ready:", host.Addrs())

	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello over", r.Proto)
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.ServeTLS(ln, "cert.pem", "key.pem") }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	limit, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return errors.Join(server.Shutdown(limit), host.Shutdown(limit))
}
