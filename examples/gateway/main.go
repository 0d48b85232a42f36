// Command gateway connects a network to this machine's own sockets. It takes all TCP connections and
// UDP datagrams that are routed to its host, opens the same ones from this machine, and copies the data
// in between. So the clients need no route to the destinations, and the machine needs no NAT.
//
// Here eth1 is the interface to the clients, and the machine reaches the destinations by itself:
//
//	gateway --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --gateway 10.77.0.1 &
//	sysctl -w net.ipv4.ip_forward=1
//	ip route add default via 10.77.0.2 table 77
//	ip rule add iif eth1 lookup 77
//
// Package gateway does the work. It also answers DNS queries at the address of the host.
//
// The gateway connects with the rights of this machine. So it refuses the machine's own addresses, private
// networks and the metadata services of clouds. --allow 192.168.1.0/24 opens such a network.
//
// To look at: a client gets its answer only after the gateway has connected to the destination. If that
// fails, so does the client's connect. A later reset, or "port unreachable", reaches the client too.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/gateway"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx, os.Args[1:], os.Stdout, new(net.Dialer).DialContext); err != nil {
		fmt.Fprintln(os.Stderr, "gateway:", err)
		if ctx.Err() == nil { // after a signal, a peer that has vanished is no reason to fail
			os.Exit(1)
		}
	}
}

const never = 100 * 365 * 24 * time.Hour

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

func run(ctx context.Context, args []string, out io.Writer, dial dialFunc) error {
	fs := flag.NewFlagSet("gateway", flag.ExitOnError)
	g := gateway.Gateway{Timeout: 20 * time.Second, Dial: func(ctx context.Context, f *gateway.Flow) (net.Conn, error) {
		return dial(ctx, f.Network, f.Target.String())
	}}
	fs.DurationVar(&g.Idle, "udp-idle", time.Minute, "end a UDP conversation after this `time` without a datagram; 0: never")
	fs.Func("allow", "let clients reach the private addresses in this `prefix`; repeatable", func(text string) error {
		p, err := netip.ParsePrefix(text)
		g.Allow = append(g.Allow, p)
		return err
	})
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
	if err := host.Ready(ctx); err != nil {
		return err
	}
	g.Idle = cmp.Or(g.Idle, never) // for the package 0 is a minute
	g.Ready = func() { fmt.Fprintln(out, "ready:", host.Addrs()) }
	err = g.Serve(ctx, host)
	return errors.Join(err, host.Close()) // delivers what the clients still lack
}
