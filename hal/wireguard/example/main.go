// Command example is a web server on a WireGuard network. It needs no root privileges, and creates
// no interface on the machine.
//
//	example --hal wireguard:wg0.conf --debug unix:/tmp/wg0.sock &
//	ringtail ss --host unix:/tmp/wg0.sock   # the peers, and their last handshakes
//	ringtail dump --host unix:/tmp/wg0.sock # the packets inside the tunnel
//	curl http://10.9.0.1/                   # on a peer; the address comes from wg0.conf
//
// Only the blank import is specific to WireGuard. With a different --hal, the same program runs on
// another device.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
	_ "github.com/ringtail-net/ringtail/hal/wireguard"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "example:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("example", flag.ExitOnError)
	debugAt := fs.String("debug", "", "serve the host's state at this `address` of the machine, as in unix:/tmp/wg0.sock")
	var cfg ringtail.Config
	cfg.RegisterAllFlags("", fs)
	fs.Parse(args)
	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	if *debugAt != "" {
		ln, err := debug.Listen(*debugAt)
		if err != nil {
			return err
		}
		defer ln.Close()
		mux := http.NewServeMux()
		mux.Handle("/", debug.Handler(host))
		if ln.Addr().Network() == "unix" { // every user of the machine reaches a port, and would read the decrypted packets
			mux.Handle("/dump", debug.Dump(host))
		}
		go http.Serve(ln, mux)
	}
	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "ready:", host.Addrs())
	hello := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "hello", r.RemoteAddr)
	})
	failed := make(chan error, 1)
	go func() { failed <- http.Serve(ln, hello) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}
