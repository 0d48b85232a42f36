// Command udp-relay forwards datagrams to a server, and the answers to the clients. Each
// client has a port of its own towards the server, as behind a NAT.
//
//	udp-relay --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --listen '[::]:5300' --to 10.77.0.1:53
//	dig @10.77.0.2 -p 5300 example.org
//
// To look at: one goroutine serves a thousand queues, and its memory is limited. At most a
// fixed number of datagrams is in flight to the server, and one to each client. A new client
// beyond --clients replaces the one that has not sent for the longest time.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"net/netip"
	"os"
	"os/signal"
	"syscall"

	"github.com/ringtail-net/ringtail"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "udp-relay:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("udp-relay", flag.ExitOnError)
	var listen, to netip.AddrPort
	fs.TextVar(&listen, "listen", netip.MustParseAddrPort("[::]:5300"), "the `address` that clients send to")
	fs.TextVar(&to, "to", netip.AddrPort{}, "the server's `address`")
	clients := fs.Int("clients", 1024, "how many clients are remembered")
	cfg := ringtail.Config{Name: "udp-relay"}
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		return err
	}
	cfg.RegisterAllFlags("", fs)
	fs.Usage = ringtail.Usage(fs)
	fs.Parse(args)
	switch {
	case !to.IsValid():
		return fmt.Errorf("to whom? --to is missing, as in --to 10.77.0.1:53")
	case *clients < 1:
		return fmt.Errorf("--clients %d: want at least one", *clients)
	}

	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	if err := host.Ready(ctx); err != nil {
		return err
	}

	r := newRelay(host.LibOS(), to, *clients)
	if err := r.open(listen); err != nil {
		return err
	}
	fmt.Fprintf(out, "ready: %v relays to %v\n", listen, to)
	if err := r.serve(ctx); ctx.Err() == nil {
		return err
	}
	if err := host.Close(); err != nil {
		log.Print(err)
	}
	return nil // a signal is the usual end
}
