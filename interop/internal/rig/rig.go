// Package rig runs a test on several pairs of ends that can reach each other: on package net
// with the kernel, on two hosts of Ringtail, and on one of each.
//
//	func TestGreeting(t *testing.T) {
//		rig.Each(t, func(r *rig.Rig) {
//			ln := r.Listen()                  // at the server's end
//			go http.Serve(ln, handler)
//			… r.Client.Dial(ctx, "tcp", ln.Addr().String())
//		})
//	}
//
// If a test passes on the kernel and fails on a host, the host has a fault. If it fails on
// both, the test has one. At the end the rig checks that all sockets are closed and that no
// goroutine is left.
//
// Note: the rig is closed at the end of the subtest, by Cleanup. A test must stop its
// servers and clients before that. If it uses Cleanup, too, it must call it after the rig's
// methods whose results it uses.
package rig

import (
	"context"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// An End has the functions of package net for one end of a rig. On a host of Ringtail they are
// methods of Host.Net().
type End struct {
	Dial         func(ctx context.Context, network, address string) (net.Conn, error)
	Listen       func(network, address string) (net.Listener, error)
	ListenPacket func(network, address string) (net.PacketConn, error)

	IP   string         // the address of this end
	Host *ringtail.Host // nil for the kernel
}

// A Rig has the two ends of a subtest.
type Rig struct {
	*testing.T
	Server, Client End

	// Lossy is set if the link loses packets. Then transfers should be small.
	Lossy bool
}

// MaxWait is how long a test waits before it fails.
const MaxWait = testenv.Patience

// Each runs a test on every kind of rig. It skips kinds that this machine does not allow.
func Each(t *testing.T, test func(r *Rig)) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { k.run(t, test) })
	}
}

// Wire runs a test on two hosts of Ringtail. faults has the form that wrap.ParseFaults parses.
func Wire(t *testing.T, faults string, test func(r *Rig)) {
	kind{lossy: faults != "", open: func(t *testing.T) (server, client End) {
		return wire(t, faults, "10.0.0.1/24", "10.0.0.2/24")
	}}.run(t, test)
}

func (k kind) run(t *testing.T, test func(r *Rig)) {
	before := goleak.IgnoreCurrent()
	t.Cleanup(func() { checkNoGoroutines(t, before) })
	r := &Rig{T: t, Lossy: k.lossy}
	r.Server, r.Client = k.open(t)
	test(r)
}

// checkNoGoroutines waits until all goroutines of the test have ended. Some of net/http run for
// another half second.
func checkNoGoroutines(t *testing.T, before goleak.Option) {
	for guard := time.Now().Add(MaxWait); ; {
		err := goleak.Find(before)
		if err == nil {
			return
		}
		if time.Now().After(guard) {
			t.Errorf("left behind: %v", err)
			return
		}
	}
}

// A kind is a pair of ends that a rig can have.
type kind struct {
	name  string
	lossy bool
	open  func(t *testing.T) (server, client End)
}

// kinds are the configurations in which [Each] runs a test.
var kinds = []kind{
	{"kernel", false, func(t *testing.T) (server, client End) { return kernel(), kernel() }},
	{"kernel host", false, func(t *testing.T) (server, client End) {
		end := Open(t, ringtail.Config{HAL: "kernel:"}, "127.0.0.1/8")
		return end, end
	}},
	{"loopback", false, func(t *testing.T) (server, client End) {
		return wire(t, "", "10.0.0.1/24", "10.0.0.2/24")
	}},
	{"loss", true, func(t *testing.T) (server, client End) {
		return wire(t, "drop=1%,delay=1ms,reorder=1%,dup=1%", "10.0.0.1/24", "10.0.0.2/24")
	}},
	{"ipv6", false, func(t *testing.T) (server, client End) {
		return wire(t, "", "fd00::1/64", "fd00::2/64")
	}},
	{"tap server", false, func(t *testing.T) (server, client End) {
		host, kernel := Tap(t)
		return host, kernel.End
	}},
	{"tap client", false, func(t *testing.T) (server, client End) {
		host, kernel := Tap(t)
		return kernel.End, host
	}},
}

// Listen listens at the server's end, on any port, until the test ends.
func (r *Rig) Listen() net.Listener {
	r.Helper()
	ln, err := r.Server.Listen("tcp", net.JoinHostPort(r.Server.IP, "0"))
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { ln.Close() })
	return ln
}

// Size returns how many bytes a large transfer should have: n, or less if they
// would take long.
func (r *Rig) Size(n int) int {
	if r.Lossy {
		return n / 16
	}
	return n
}
