package api_test

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A connSet is many connections between two hosts, both ends in one LibOS, so that one goroutine
// serves all of them.
type connSet struct {
	testing.TB
	limited  context.Context
	lib      *api.LibOS
	client   *stack.Host
	ln       api.QD
	addr     netip.AddrPort
	accepted []api.QD
	dialled  []api.QD
}

func newConnSet(t testing.TB) *connSet {
	wire := fmt.Sprintf("loopback:many-%d-%d", os.Getpid(), wires.Add(1))
	var hosts [2]*stack.Host
	for i := range hosts {
		prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 24)
		hosts[i] = must1(newHost(stack.Config{
			Interfaces: []stack.Interface{{Device: must1(hal.Open(wire)), Addrs: []netip.Prefix{prefix}}},
			Limits:     stack.Limits{ConnsPerPeer: 1 << 16},
		}))
	}
	c := &connSet{TB: t, lib: api.New(hosts[0], api.Config{Strict: true}), client: hosts[1]}
	limited, cancel := context.WithTimeout(ctx, 5*time.Minute)
	c.limited = limited
	t.Cleanup(func() {
		cancel()
		must(c.lib.Exit())
		must(c.client.Close())
		drain(c.lib)
		if s := c.lib.Stats(); s.Pending != 0 || s.Unclaimed != 0 || s.SGAs != 0 {
			t.Errorf("after Exit: %+v", s)
		}
	})
	c.ln = must1(c.lib.Socket(api.TCP))
	must(c.lib.Bind(c.ln, netip.MustParseAddrPort("10.0.0.1:0")))
	must(c.lib.Listen(c.ln, connSetBacklog))
	c.addr = must1(c.lib.LocalAddr(c.ln))
	must1(c.lib.Accept(c.ln))
	return c
}

// grow makes connections until there are n. It never has more connects in flight than the backlog
// holds. For others the server would use SYN cookies, and accept them only when their clients send
// data.
func (c *connSet) grow(n int) {
	c.Helper()
	started := len(c.dialled)
	for len(c.dialled) < n || len(c.accepted) < n {
		for ; started < n && started-len(c.accepted) < connSetBacklog; started++ {
			qd := must1(c.lib.SocketOn(c.client, api.TCP))
			must1(c.lib.Connect(qd, c.addr))
		}
		switch done := c.next(); {
		case done.Err != nil:
			c.Fatal(done.Err)
		case done.Op == api.OpAccept:
			c.accepted = append(c.accepted, done.New)
			must1(c.lib.Accept(c.ln))
		default:
			c.dialled = append(c.dialled, done.QD)
		}
	}
}

const connSetBacklog = 100

func (c *connSet) next() api.Completion {
	c.Helper()
	var out [1]api.Completion
	if _, err := c.lib.WaitNext(c.limited, out[:]); err != nil {
		c.Fatalf("%d connected, %d accepted, %+v: %v", len(c.dialled), len(c.accepted), c.lib.Stats(), err)
	}
	return out[0]
}

// sendByte sends a byte from one end of a connection to the other.
func (c *connSet) sendByte(from, to api.QD) {
	must1(c.lib.Push(from, api.SGAOf([]byte{1})))
	must1(c.lib.Pop(to))
	for range 2 {
		done := c.next()
		if done.Err != nil || done.N != 1 {
			c.Fatalf("%+v", done)
		}
		done.SGA.Free()
	}
}

func (c *connSet) close() {
	for _, qd := range append(c.dialled, c.accepted...) {
		must(c.lib.Close(qd))
	}
	c.dialled, c.accepted = nil, nil
}

// A thousand connections open and close on one goroutine, several times, without another goroutine.
func TestManyConnectionsOnOneGoroutine(t *testing.T) {
	c := newConnSet(t)
	c.grow(1)
	before := runtime.NumGoroutine()
	c.close()
	conns := testenv.Size(200, 1000, 1000)
	for range testenv.Size(1, 3, 3) {
		c.grow(conns)
		// A timer that wakes a sleeper has a goroutine for an instant.
		testenv.WaitUntil(t, "there are as many goroutines as with one connection", func() bool {
			return runtime.NumGoroutine() <= before
		})
		c.close()
	}
}

// TestTenThousand measures the memory of an idle connection, and the time of an exchange among ten
// thousand.
func TestTenThousand(t *testing.T) {
	if !testenv.Long() {
		t.Skip("a long test")
	}
	c := newConnSet(t)
	bytes, goroutines := c.measure(10_000)
	t.Logf("10,000 connections on one goroutine: %d bytes each, both ends with both hosts' state; %d more goroutines", bytes, goroutines)
	if goroutines > 0 || bytes > 64<<10 {
		t.Errorf("%d goroutines, %d bytes for each connection", goroutines, bytes)
	}
	for i := range c.dialled {
		must1(c.lib.Push(c.dialled[i], api.SGAOf([]byte{1})))
		must1(c.lib.Pop(c.accepted[i]))
	}
	for range 2 * len(c.dialled) {
		if done := c.next(); done.Err != nil || done.N != 1 {
			t.Fatalf("%+v", done)
		} else {
			done.SGA.Free()
		}
	}
	c.close()
}

// measure makes n connections. It returns the memory of each, and the number of goroutines of all.
func (c *connSet) measure(n int) (bytes, goroutines int) {
	heap := func() int {
		runtime.GC()
		runtime.GC() // the second collection empties the pools
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	c.grow(1)
	bytes, goroutines = heap(), runtime.NumGoroutine()
	c.grow(n + 1)
	bytes = (heap() - bytes) / n
	more := runtime.NumGoroutine()
	for range 100 { // a timer that wakes a sleeper has a goroutine for an instant
		time.Sleep(time.Millisecond)
		more = min(more, runtime.NumGoroutine())
	}
	return bytes, more - goroutines
}

// BenchmarkTenThousand measures the exchange of a byte between the two ends of ten thousand
// connections, one after the other, and the memory of an idle one.
func BenchmarkTenThousand(b *testing.B) {
	c := newConnSet(b)
	bytes, goroutines := c.measure(10_000)
	pairs := c.pairs()
	i := 0
	for b.Loop() {
		c.sendByte(pairs[i%len(pairs)][0], pairs[i%len(pairs)][1])
		i++
	}
	b.ReportMetric(float64(bytes), "B/conn")
	b.ReportMetric(float64(goroutines), "goroutines")
	b.StopTimer()
	c.close()
}

// pairs returns the two ends of each connection.
func (c *connSet) pairs() (pairs [][2]api.QD) {
	peers := map[netip.AddrPort]api.QD{}
	for _, qd := range c.accepted {
		peers[must1(c.lib.PeerAddr(qd))] = qd
	}
	for _, qd := range c.dialled {
		pairs = append(pairs, [2]api.QD{qd, peers[must1(c.lib.LocalAddr(qd))]})
	}
	return pairs
}
