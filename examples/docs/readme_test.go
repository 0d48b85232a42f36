// Package examples_test holds the code that the documents show, so that it is
// compiled and run.
package examples_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail"
)

// serve is the service in README.md. The flags choose the device. When ctx ends, the service
// drains until limit ends.
func serve(ctx, limit context.Context, cfg ringtail.Config, server *http.Server) error {
	cfg.Logger = slog.Default()     // receives the warnings, such as that a limit was reached
	host, err := ringtail.Open(cfg) // cfg.RegisterAllFlags("", flag.CommandLine) adds --hal, --addr, …
	if err != nil {
		return err
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		return err
	}
	go server.Serve(ln)
	<-ctx.Done() // SIGINT or SIGTERM, by signal.NotifyContext
	return errors.Join(server.Shutdown(limit), host.Shutdown(limit))
}

// config returns the Config of a host on a wire in memory, which needs no privileges. For a
// TAP only HAL would change.
func config(addr string) ringtail.Config {
	return ringtail.Config{HAL: "loopback:readme", Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}
}

func Example() {
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error)
	go func() {
		served <- serve(ctx, context.Background(), config("10.77.0.1/24"), &http.Server{Handler: http.HandlerFunc(
			func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "hello", r.RemoteAddr[:9]) })})
	}()

	client, err := ringtail.Open(config("10.77.0.2/24"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	web := http.Client{Transport: &http.Transport{DialContext: client.Net().DialContext}}
	resp, err := get(&web, "http://10.77.0.1/")
	if err != nil {
		log.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	resp.Body.Close()
	fmt.Printf("%s%v\n", body, err)
	stop()
	fmt.Println(<-served)
	// Output:
	// hello 10.77.0.2
	// <nil>
	// <nil>
}

// get repeats a request until the server listens.
func get(web *http.Client, url string) (resp *http.Response, err error) {
	for range 100 {
		if resp, err = web.Get(url); err == nil {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return resp, err
}
