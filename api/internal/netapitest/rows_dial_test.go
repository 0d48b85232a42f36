package netapitest

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"
)

var dialRows = []row{
	{
		name: "dial: no listener",
		body: func(r *run) {
			r.names[closedPort(r.farAddr)] = "port 1"
			_, err := r.near.dial(ctx, dialOptions{}, "tcp", closedPort(r.farAddr))
			r.err("Dial", err)
		},
		want: `
			Dial: dial tcp port 1: connect: ECONNREFUSED`,
	},
	{
		name: "dial: from an address in use",
		body: func(r *run) {
			ln, far := r.nearListener(), r.listener()
			_, err := r.near.dial(ctx, dialOptions{local: addrPort(ln.Addr())}, "tcp", r.call(far.Addr(), "far").String())
			r.err("Dial", err)
		},
		want: `
			Dial: dial tcp listener->far: bind: EADDRINUSE`,
	},
	{
		name: "dial: from an address of another host",
		body: func(r *run) {
			local := netip.AddrPortFrom(netip.MustParseAddr("198.51.100.1"), 0)
			if r.nearAddr.Is6() {
				local = netip.AddrPortFrom(netip.MustParseAddr("2001:db8::1"), 0)
			}
			r.names[local.String()] = "elsewhere"
			_, err := r.near.dial(ctx, dialOptions{local: local}, "tcp", r.listener().Addr().String())
			r.err("Dial", err)
			r.names[closedPort(r.farAddr)] = "port 1"
			_, err = r.near.dial(ctx, dialOptions{local: local, udp: true}, "udp", closedPort(r.farAddr))
			r.err("Dial of UDP", err)
		},
		want: `
			Dial: dial tcp elsewhere->listener: bind: EADDRNOTAVAIL
			Dial of UDP: dial udp elsewhere->port 1: bind: EADDRNOTAVAIL`,
	},
	{
		name: "dial: from any address",
		body: func(r *run) {
			family := "tcp4"
			if r.nearAddr.Is6() {
				family = "tcp6"
			}
			for _, local := range []string{"0.0.0.0:0", "[::ffff:0.0.0.0]:0"} { // the second is net.IPv4zero
				d := dialOptions{local: netip.MustParseAddrPort(local)}
				for _, network := range []string{"tcp", family} {
					c, err := r.near.dial(ctx, d, network, r.listener().Addr().String())
					r.err("Dial from 0.0.0.0:0", err)
					if err == nil {
						c.Close()
					}
				}
			}
		},
		want: `
			Dial from 0.0.0.0:0: ok
			Dial from 0.0.0.0:0: ok
			Dial from 0.0.0.0:0: ok
			Dial from 0.0.0.0:0: ok`,
	},
	{
		name: "dial: from an address with any port",
		body: func(r *run) {
			d := dialOptions{local: netip.AddrPortFrom(r.nearAddr, 0)}
			c, err := r.near.dial(ctx, d, "tcp", r.listener().Addr().String())
			r.err("Dial", err)
			r.note("its address is the one asked for", yes(addrPort(c.LocalAddr()).Addr() == r.nearAddr))
			c.Close()
		},
		want: `
			Dial: ok
			its address is the one asked for: yes`,
	},
	{
		name: "dial: Control",
		body: func(r *run) {
			ln := r.listener()
			for _, network := range []string{"tcp", "udp"} {
				d := dialOptions{control: func(network, address string) error {
					r.note("Control", network[:3]+", the network has the number of the family: "+yes(network != "tcp" && network != "udp")+
						", the address is the one dialled: "+yes(address == ln.Addr().String()))
					return nil
				}}
				c := must1(r.near.dial(ctx, d, network, ln.Addr().String()))
				c.Close()
				d.control = func(string, string) error { return errOwn }
				_, err := r.near.dial(ctx, d, network, ln.Addr().String())
				r.err("Dial that it refuses, "+network, err)
			}
		},
		want: `
			Control: tcp, the network has the number of the family: yes, the address is the one dialled: yes
			Dial that it refuses, tcp: dial tcp listener: the caller's own error
			Control: udp, the network has the number of the family: yes, the address is the one dialled: yes
			Dial that it refuses, udp: dial udp listener: the caller's own error`,
	},
	{
		name: "dial: the context has ended",
		body: func(r *run) {
			ended, cancel := context.WithCancel(ctx)
			cancel()
			_, err := r.near.dial(ended, dialOptions{}, "tcp", r.listener().Addr().String())
			r.err("Dial", err)
			late, cancel := context.WithDeadline(ctx, time.Unix(1, 0))
			defer cancel()
			_, err = r.near.dial(late, dialOptions{}, "tcp", r.listener().Addr().String())
			r.dialled("Dial past the deadline", err)
		},
		want: `
			Dial: dial tcp listener: context.Canceled
			Dial past the deadline: dial tcp listener: a deadline's error (timeout)`,
	},
	{
		name: "dial: a timeout below zero",
		body: func(r *run) {
			_, err := r.near.dial(ctx, dialOptions{timeout: -1}, "tcp", r.listener().Addr().String())
			r.dialled("Dial", err)
		},
		want: `
			Dial: dial tcp listener: a deadline's error (timeout)`,
	},
	{
		name: "dial: parts of the address are missing",
		body: func(r *run) {
			_, err := r.near.dial(ctx, dialOptions{}, "tcp", "")
			r.note("Dial of nothing", err.Error())
			_, err = r.near.dial(ctx, dialOptions{}, "udp", "")
			r.note("Dial of nothing by UDP", err.Error())
			port0 := net.JoinHostPort(r.farAddr.String(), "")
			r.names[port0+"0"] = "port 0"
			_, err = r.near.dial(ctx, dialOptions{}, "tcp", port0)
			r.err("Dial without a port", err)
		},
		want: `
			Dial of nothing: dial tcp: missing address
			Dial of nothing by UDP: dial udp: missing address
			Dial without a port: dial tcp port 0: connect: ECONNREFUSED`,
	},
	{
		name: "dial: no answer, and the caller stops waiting",
		lab:  true,
		body: func(r *run) {
			silent := net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.silent, 9))
			r.call(silent, "silent")
			gone, cancel := context.WithCancel(ctx)
			during(func() {
				_, err := r.near.dial(gone, dialOptions{}, "tcp", silent.String())
				r.err("Dial that is canceled", err)
			}, cancel)
			shortWriter, cancel := context.WithTimeout(ctx, shortWait)
			defer cancel()
			_, err := r.near.dial(shortWriter, dialOptions{}, "tcp", silent.String())
			r.dialled("Dial until a deadline", err)
			_, err = r.near.dial(ctx, dialOptions{timeout: shortWait}, "tcp", silent.String())
			r.dialled("Dial with a timeout", err)
		},
		want: `
			Dial that is canceled: dial tcp silent: context.Canceled
			Dial until a deadline: dial tcp silent: a deadline's error (timeout)
			Dial with a timeout: dial tcp silent: a deadline's error (timeout)`,
	},
	{
		name: "dial: no answer",
		lab:  true,
		body: func(r *run) {
			silent := net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.silent, 9))
			_, err := r.near.dial(ctx, dialOptions{}, "tcp", r.call(silent, "silent").String())
			r.err("Dial", err)
		},
		want: `
			Dial: dial tcp silent: connect: ETIMEDOUT (timeout)`,
	},
	{
		name: "dial: no host on the link has the address",
		lab:  true,
		body: func(r *run) {
			unassigned := net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.unassigned, 9))
			_, err := r.near.dial(ctx, dialOptions{}, "tcp", r.call(unassigned, "absent").String())
			r.err("Dial", err)
		},
		want: `
			Dial: dial tcp absent: connect: EHOSTUNREACH`,
	},
	{
		name: "dial: no route",
		lab:  true,
		body: func(r *run) {
			noRoute := net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.noRoute, 9))
			r.call(noRoute, "elsewhere")
			_, err := r.near.dial(ctx, dialOptions{}, "tcp", noRoute.String())
			r.err("Dial", err)
			_, err = r.near.dial(ctx, dialOptions{}, "udp", noRoute.String())
			r.err("Dial of UDP", err)
		},
		want: `
			Dial: dial tcp elsewhere: connect: ENETUNREACH
			Dial of UDP: dial udp elsewhere: connect: ENETUNREACH`,
	},
}

// dialled records the error of a dial that was ended. It records both errors of deadlines
// alike, because package net returns either, depending on a race.
func (r *run) dialled(call string, err error) {
	r.err(call, err)
	n := &r.notes[len(r.notes)-1]
	for _, name := range []string{"os.ErrDeadlineExceeded", "context.DeadlineExceeded"} {
		n.result = strings.Replace(n.result, name, "a deadline's error", 1)
	}
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func addrPort(a net.Addr) netip.AddrPort {
	ap := a.(interface{ AddrPort() netip.AddrPort }).AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}
