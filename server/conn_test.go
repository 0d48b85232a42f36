package server

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"unsafe"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/served"
)

// Each case leaves a reference to a connection, which the loop finds after the state was reused.
func TestLateWorkDoesNotReachTheNextConnection(t *testing.T) {
	for name, refer := range map[string]func(*Conn){
		"wake":     (*Conn).Wake,
		"abort":    func(c *Conn) { c.Abort(nil) },
		"call":     func(c *Conn) { c.request(callPop) },
		"arrival":  func(c *Conn) { (*reader)(c).Extend(minSegment) },
		"sweep":    func(c *Conn) { c.loop.idleSweep.left = []*Conn{c} },
		"pipeline": func(c *Conn) { c.handle(popped(strings.Repeat("x", 2*requestsPerTurn))) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newTestLoop(t)
			l.direct.core = new(otherCore)
			l.service.handler = func(*Conn, []byte) (int, error) { return 1, nil }
			l.service.onWake = func(*Conn, bool) error { return nil }
			old := l.addTestConn()
			state := old.connState
			refer(old)
			old.closeNow(served.Network, errGone)
			old.closeDone()

			next := l.addTestConn()
			if next.connState != state {
				t.Fatal("the state was not reused")
			}
			l.idleSweep.step(l.lib, nil)
			if err := l.handleAll([]api.Completion{{Op: api.OpPop, EOF: true, UserData: old}}); err != nil {
				t.Fatal(err)
			}
			if !reflect.DeepEqual(state, &connState{listener: next.listener}) {
				t.Errorf("the next connection has the state %+v", state)
			}
		})
	}
}

func TestStateWithAPendingPushIsNotReused(t *testing.T) {
	l := newTestLoop(t)
	old := l.addTestConn()
	old.handle(popped("old"))
	segments := l.batch[0].SGA.Segs
	old.closeNow(served.Stop, nil)
	old.closeDone()
	l.addTestConn().handle(popped("new"))
	if got := string(segments[0]); got != "old" {
		t.Errorf("the pending push has %q", got)
	}
}

func TestConnKeepsItsLocalAddress(t *testing.T) {
	l, ln := newTestLoop(t), new(listener)
	addrs := []string{"10.0.0.1:7", "10.0.0.1:7", "[fd00::1]:7"}
	for _, addr := range addrs {
		l.add(ln, 0, netip.MustParseAddrPort(addr), netip.AddrPort{})
	}
	for i, c := range l.conns {
		if got := c.LocalAddr().String(); got != addrs[i] {
			t.Errorf("a connection to %s has the address %s", addrs[i], got)
		}
	}
}

func TestZeroConn(t *testing.T) {
	if c := new(Conn); c.LocalAddr().IsValid() || c.TLS() != nil {
		t.Errorf("got %v and %v", c.LocalAddr(), c.TLS())
	}
}

// Garbage makes the collector run on the CPU that serves the clients.
func TestConnIsTheOnlyGarbage(t *testing.T) {
	l, ln := newTestLoop(t), new(listener)
	allocations := testing.AllocsPerRun(100, func() {
		c := l.add(ln, 0, netip.AddrPort{}, netip.AddrPort{})
		c.closeDone()
	})
	if size := unsafe.Sizeof(Conn{}); allocations > 1 || size > 96 {
		t.Errorf("a connection allocates %v times, and a Conn has %d bytes", allocations, size)
	}
}
