package stack

import (
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These hosts have no pollers and their clocks stand still, so no core is busy when Accept is called.

// listenOnCores returns a listener of a new host.
func listenOnCores(t *testing.T, cores int, tcp string) (scriptedServer, net.Listener) {
	c := new(scriptedClients)
	cfg := c.config()
	cfg.Cores, cfg.TCP = cores, tcp
	h := c.openWith(t, cfg, manual{now: c.now, yield: c.yield})
	return h, must(h.lib.Net().Listen("tcp", ":7"))
}

// enqueue makes the clients with the ports 1 to n wait for Accept, each with a request.
func (h scriptedServer) enqueue(n int) {
	h.dev.dial(n, 7)
	h.dev.emptyPolls = 0
	h.turnUntil("the traffic ends", func() bool { return h.dev.emptyPolls > 10 })
}

// acceptOne returns the client's port of the next connection, which stays open during the test.
func acceptOne(t *testing.T, ln net.Listener) int {
	c, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c.RemoteAddr().(*net.TCPAddr).Port
}

// wakeAccept makes a core wake an Accept, for the client with this port. That core is then preferred.
func (h scriptedServer) wakeAccept(t *testing.T, ln net.Listener, port int) net.Conn {
	accepted := make(chan net.Conn)
	go func() { accepted <- must(ln.Accept()) }()
	testenv.WaitUntil(t, "Accept waits", func() bool { return h.Stats().Waiting > 0 })
	h.dev.dial(port, 7)
	h.dev.ring = h.dev.ring[port-1:]
	h.turnUntil("Accept is woken", func() bool { return h.Stats().Waiting == 0 })
	return <-accepted
}

// The handlers of a core's connections then start on the P of that core's poller.
func TestAcceptorVisitsTheCoreThatHasWokenIt(t *testing.T) {
	const clients = 100
	c := new(scriptedClients)
	cfg, began := c.config(), c.now()
	cfg.Cores = 4
	h := c.openWith(t, cfg, manual{now: func() time.Time { return began }, yield: c.yield}) // the visit never ends
	ln := must(h.lib.Net().Listen("tcp", ":7"))
	coreOf := func(conn net.Conn) int {
		t.Cleanup(func() { conn.Close() })
		return (*private[direct.Stream](conn, "s.stream")).Core()
	}
	visited := coreOf(h.wakeAccept(t, ln, clients+1))
	h.enqueue(clients)
	for i := range 4 {
		if core := coreOf(must(ln.Accept())); core != visited {
			t.Errorf("accept %d is from core %d, during a visit of core %d", i, core, visited)
		}
	}
}

// A server that limits its connections accepts slowly, so each place that a client loses costs much time.
func TestSlowAcceptorNeglectsNoCore(t *testing.T) {
	const cores, clients = 4, 100
	h, ln := listenOnCores(t, cores, TCPRingtail)
	defer h.wakeAccept(t, ln, clients+1).Close()
	h.enqueue(clients)
	h.dev.elapsed += visitTime
	for place := range clients {
		// If the cores take turns, each older client delays a client by one round at most.
		if older := acceptOne(t, ln) - 1; place >= cores*(older+1) {
			t.Errorf("the client with %d older ones is accepted after %d others", older, place)
		}
	}
}

// An Accept that needs a core's turn has to wait for that core's P, which handlers may keep for
// several time slices.
func TestWaitingConnectionsNeedNoTurns(t *testing.T) {
	const clients = 64
	h, ln := listenOnCores(t, 4, TCPRingtail)
	turns := func() (sum uint64) {
		for _, core := range h.Counters().Cores {
			sum += core.Turns
		}
		return sum
	}
	h.enqueue(clients)
	before := turns()
	for i := range clients {
		if acceptOne(t, ln); turns() != before {
			t.Fatalf("accept %d has run a turn", i)
		}
	}
}

// On gVisor's TCP every accept needs a turn. Accept has to run that turn itself, because the pollers may
// wait for a P.
func TestWaitingConnectionsNeedNoPoller(t *testing.T) {
	const clients = 64
	h, ln := listenOnCores(t, 2, TCPGVisor)
	h.enqueue(clients)
	giveUp := time.AfterFunc(testenv.Patience, func() { ln.Close() })
	defer giveUp.Stop()
	for range clients {
		acceptOne(t, ln)
	}
}
