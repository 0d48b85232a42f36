package netapitest

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
)

var listenRows = []row{
	{
		name: "listen: an address in use",
		body: func(r *run) {
			ln := r.nearListener()
			_, err := r.near.listen("tcp", ln.Addr().String(), 0)
			r.err("Listen", err)
			near, _ := r.sockets()
			_, err = r.near.listenPacket("udp", near.LocalAddr().String())
			r.err("ListenPacket", err)
		},
		want: `
			Listen: listen tcp listener: bind: EADDRINUSE
			ListenPacket: listen udp near: bind: EADDRINUSE`,
	},
	{
		name: "listen: an address of another host",
		body: func(r *run) {
			a := netip.AddrPortFrom(netip.MustParseAddr("198.51.100.1"), 8080)
			if r.nearAddr.Is6() {
				a = netip.AddrPortFrom(netip.MustParseAddr("2001:db8::1"), 8080)
			}
			r.names[a.String()] = "elsewhere"
			_, err := r.near.listen("tcp", a.String(), 0)
			r.err("Listen", err)
			_, err = r.near.listenPacket("udp", a.String())
			r.err("ListenPacket", err)
		},
		want: `
			Listen: listen tcp elsewhere: bind: EADDRNOTAVAIL
			ListenPacket: listen udp elsewhere: bind: EADDRNOTAVAIL`,
	},
	{
		name: "listen: parts of the address are missing",
		body: func(r *run) {
			for _, where := range []struct{ name, address string }{
				{"without an address", ""}, {"without a port", net.JoinHostPort(r.nearAddr.String(), "")},
			} {
				ln, err := r.near.listen("tcp", where.address, 0)
				r.err("Listen "+where.name, err)
				if err == nil {
					r.note("then its port", freePort(ln.Addr()))
					ln.Close()
				}
				c, err := r.near.listenPacket("udp", where.address)
				r.err("ListenPacket "+where.name, err)
				if err == nil {
					r.note("then its port", freePort(c.LocalAddr()))
					c.Close()
				}
			}
		},
		want: `
			Listen without an address: ok
			then its port: any free one
			ListenPacket without an address: ok
			then its port: any free one
			Listen without a port: ok
			then its port: any free one
			ListenPacket without a port: ok
			then its port: any free one`,
	},
	{
		name: "listen: the wrong network",
		body: func(r *run) {
			_, err := r.near.listen("udp", at(r.nearAddr, 0), 0)
			r.note("Listen of UDP fails", yes(err != nil))
			_, err = r.near.listenPacket("tcp", at(r.nearAddr, 0))
			r.note("ListenPacket of TCP fails", yes(err != nil))
		},
		want: `
			Listen of UDP fails: yes
			ListenPacket of TCP fails: yes`,
	},
	{
		name: "listen: at a port with closed connections",
		body: func(r *run) {
			r.err("Listen", retryIfTaken(func() error {
				ln := must1(r.near.listen("tcp", at(r.nearAddr, 0), 0))
				c := must1(r.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String()))
				must1(ln.Accept()).Close() // so the near end is in TIME-WAIT
				c.Close()
				must(ln.Close())
				again, err := r.near.listen("tcp", ln.Addr().String(), 0)
				if err == nil {
					again.Close()
				}
				return err
			}))
		},
		want: `
			Listen: ok`,
	},
}

func freePort(a net.Addr) string {
	if addrPort(a).Port() == 0 {
		return "0"
	}
	return "any free one"
}

// retryIfTaken runs f up to five times, while it fails with EADDRINUSE. f uses an address
// again, which another test may have taken in between.
func retryIfTaken(f func() error) (err error) {
	for range 5 {
		if err = f(); !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return err
}

type deadliner interface{ SetDeadline(time.Time) error }

var acceptRows = []row{
	{
		name: "accept: past the deadline",
		body: func(r *run) {
			ln := r.nearListener()
			must(ln.(deadliner).SetDeadline(time.Now().Add(time.Millisecond)))
			_, err := ln.Accept()
			r.err("Accept", err)
			c := must1(r.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String()))
			defer c.Close()
			_, err = ln.Accept()
			r.err("Accept with a connection waiting", err)
			must(ln.(deadliner).SetDeadline(time.Time{}))
			a, err := ln.Accept()
			r.err("Accept without a deadline", err)
			a.Close()
		},
		want: `
			Accept: accept tcp listener: os.ErrDeadlineExceeded (timeout)
			Accept with a connection waiting: accept tcp listener: os.ErrDeadlineExceeded (timeout)
			Accept without a deadline: ok`,
	},
	{
		name: "accept: a deadline that is set meanwhile",
		body: func(r *run) {
			ln := r.nearListener()
			during(func() {
				_, err := ln.Accept()
				r.err("Accept", err)
			}, func() { must(ln.(deadliner).SetDeadline(time.Unix(1, 0))) })
		},
		want: `
			Accept: accept tcp listener: os.ErrDeadlineExceeded (timeout)`,
	},
	{
		name: "accept: closed",
		body: func(r *run) {
			ln := r.nearListener()
			during(func() {
				_, err := ln.Accept()
				r.err("Accept meanwhile", err)
			}, func() { must(ln.Close()) })
			_, err := ln.Accept()
			r.err("Accept", err)
			r.err("Close", ln.Close())
			r.err("SetDeadline", ln.(deadliner).SetDeadline(time.Time{}))
			r.note("Addr", r.address(ln.Addr()))
			_, err = r.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String())
			r.err("Dial", err)
		},
		want: `
			Accept meanwhile: accept tcp listener: net.ErrClosed
			Accept: accept tcp listener: net.ErrClosed
			Close: close tcp listener: net.ErrClosed
			SetDeadline: net.ErrClosed
			Addr: listener
			Dial: dial tcp listener: connect: ECONNREFUSED`,
		ours: `
			SetDeadline: set tcp listener: net.ErrClosed`,
		why: "The error of `SetDeadline` on a closed listener names the listener, and wraps `net.ErrClosed`.",
	},
	{
		name: "accept: closed, with a connection waiting",
		body: func(r *run) {
			ln := r.nearListener()
			c := must1(r.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String()))
			r.Cleanup(func() { c.Close() })
			r.call(c.LocalAddr(), "far")
			must(ln.Close())
			r.read(c, "Read of one")
			r.state(c)
		},
		want: `
			Read of one: 0, read tcp far->listener: read: ECONNRESET
			then Read: 0, EOF
			then Write: 0, write tcp far->listener: write: EPIPE
			then Close: ok`,
	},
	{
		name: "accept: the peer has reset or closed",
		body: func(r *run) {
			ln := r.nearListener()
			acceptAfter := func(leave func(net.Conn)) (net.Conn, error) { // one at a time: several cores keep no order
				c := must1(r.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String()))
				r.call(c.LocalAddr(), "far")
				leave(c)
				return ln.Accept()
			}
			a, err := acceptAfter(reset)
			r.err("Accept of one that was reset", err)
			r.call(a.LocalAddr(), "near")
			r.call(a.RemoteAddr(), "far")
			r.read(a, "Read")
			r.state(a)
			a, err = acceptAfter(func(c net.Conn) { c.Close() })
			r.err("Accept of one that was closed", err)
			r.read(a, "Read of the other")
			a.Close()
		},
		want: `
			Accept of one that was reset: ok
			Read: 0, read tcp near->far: read: ECONNRESET
			then Read: 0, EOF
			then Write: 0, write tcp near->far: write: EPIPE
			then Close: ok
			Accept of one that was closed: ok
			Read of the other: 0, EOF`,
	},
}
