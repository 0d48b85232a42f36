package directcalls

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestPoolSpreadsAfterAccepts(t *testing.T) {
	own, peer := openPair(t, 4)
	ln, backend := must(own.Net().Listen("tcp", ownAddr)), must(peer.Net().Listen("tcp", peerAddr))
	defer backend.Close()
	for range 20 {
		defer must(peer.Net().Dial("tcp", ownAddr)).Close()
	}
	testenv.WaitUntil(t, "the connections wait", func() bool { return len(own.Stats().Unowned) >= 20 })
	for range 20 {
		defer must(ln.Accept()).Close()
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
