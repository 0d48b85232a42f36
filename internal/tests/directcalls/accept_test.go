package directcalls

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// enqueue makes n connections wait for Accept, and returns their addresses, the oldest first.
func enqueue(t *testing.T, own, peer *ringtail.Host, n int) (addrs []string) {
	had := len(own.Stats().Unowned)
	for range n {
		c := must(peer.Net().Dial("tcp", ownAddr))
		t.Cleanup(func() { c.Close() })
		addrs = append(addrs, c.LocalAddr().String())
	}
	testenv.WaitUntil(t, "the connections wait", func() bool { return len(own.Stats().Unowned) >= had+n })
	return addrs
}

// acceptOne returns the peer's address of the next connection, which stays open during the test.
func acceptOne(t *testing.T, ln net.Listener) string {
	c := must(ln.Accept())
	t.Cleanup(func() { c.Close() })
	return c.RemoteAddr().String()
}

// A server that limits its connections accepts slowly, so each place that a client loses costs much time.
func TestSlowAcceptorNeglectsNoCore(t *testing.T) {
	const cores = 4
	own, peer, stopCores := openStoppable(t, ringtail.Config{Cores: cores})
	ln := must(own.Net().Listen("tcp", ownAddr))
	first := make(chan string)
	go func() { first <- acceptOne(t, ln) }() // a core wakes this Accept, and is then preferred
	testenv.WaitUntil(t, "Accept waits", func() bool { return own.Stats().Waiting > 0 })
	enqueueFor(t, peer, first)
	addrs := enqueue(t, own, peer, 100)
	stopCores()
	time.Sleep(time.Millisecond) // the preference has a time limit
	for place := range addrs {
		// If the cores take turns, each older client delays a client by one round at most.
		if older := slices.Index(addrs, acceptOne(t, ln)); place >= cores*(older+1) {
			t.Errorf("the client with %d older ones is accepted after %d others", older, place)
		}
	}
}

// enqueueFor dials once, and waits until that connection is accepted.
func enqueueFor(t *testing.T, peer *ringtail.Host, accepted <-chan string) {
	c := must(peer.Net().Dial("tcp", ownAddr))
	t.Cleanup(func() { c.Close() })
	<-accepted
}

// An Accept that needs a core's turn has to wait for that core's P, which handlers may keep for
// several time slices.
func TestWaitingConnectionsNeedNoTurns(t *testing.T) {
	const n = 64
	own, peer, stopCores := openStoppable(t, ringtail.Config{Cores: 4})
	ln := must(own.Net().Listen("tcp", ownAddr))
	turns := func() (sum uint64) {
		for _, core := range own.Counters().Cores {
			sum += core.Turns
		}
		return sum
	}
	enqueue(t, own, peer, n)
	stopCores()
	before := turns()
	for i := range n {
		acceptOne(t, ln)
		if turns() != before {
			t.Fatalf("accept %d has run a turn", i) // the next one might wait for a stopped poller
		}
	}
}

// On gVisor's TCP every accept needs a turn. Accept has to run that turn itself, because the pollers may
// wait for a P.
func TestWaitingConnectionsNeedNoPoller(t *testing.T) {
	own, peer, stopCores := openStoppable(t, ringtail.Config{Cores: 2, TCP: "gvisor"})
	ln := must(own.Net().Listen("tcp", ownAddr))
	addrs := enqueue(t, own, peer, 64)
	stopCores()
	giveUp := time.AfterFunc(testenv.Patience, func() { ln.Close() })
	defer giveUp.Stop()
	for i := range addrs {
		c, err := ln.Accept()
		if err != nil {
			t.Fatalf("accept %d has waited for a poller: %v", i, err)
		}
		defer c.Close()
	}
}

func TestPoolSpreadsAfterAccepts(t *testing.T) {
	own, peer := openPair(t, 4)
	ln, backend := must(own.Net().Listen("tcp", ownAddr)), must(peer.Net().Listen("tcp", peerAddr))
	defer backend.Close()
	for range enqueue(t, own, peer, 20) {
		acceptOne(t, ln)
	}
	before := own.Counters().Cores
	for range 32 {
		defer must(own.Net().Dial("tcp", peerAddr)).Close()
	}
	for i, core := range own.Counters().Cores {
		if n := core.Sockets - before[i].Sockets; n > 16 {
			t.Errorf("core %d has %d of a pool's 32 connections", i, n)
		}
	}
}

// Deadlines and several acceptors lose no connection, and each kind of close ends Accept.
func TestAcceptEnds(t *testing.T) {
	for i := range 12 {
		own, peer := openPair(t, 2)
		ln := must(own.Net().Listen("tcp", ownAddr)).(*api.Listener)
		var accepted atomic.Int32
		var acceptors sync.WaitGroup
		for range 3 {
			acceptors.Go(func() {
				for {
					if i%2 == 0 {
						ln.SetDeadline(time.Now().Add(time.Duration(50+accepted.Load()) * time.Microsecond))
					}
					c, err := ln.Accept()
					switch {
					case err == nil:
						accepted.Add(1)
						c.Close()
					case errors.Is(err, net.ErrClosed):
						return
					case !errors.Is(err, os.ErrDeadlineExceeded):
						t.Errorf("Accept has ended with %v", err)
						return
					}
				}
			})
		}
		for range 30 {
			must(peer.Net().Dial("tcp", ownAddr)).Close()
		}
		testenv.WaitUntil(t, "all connections are accepted", func() bool { return accepted.Load() == 30 })
		[]func() error{ln.Close, own.Close, func() error { return own.Shutdown(t.Context()) }}[i%3]()
		acceptors.Wait()
	}
}
