package main

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// A faulty transport causes failures that a test cannot provoke from the network.
type faulty struct {
	api.Transport
	before func(*api.Op) error // an error fails the op
}

func (f *faulty) Submit(op *api.Op) {
	if op.Err = f.before(op); op.Err != nil {
		op.Complete()
		return
	}
	f.Transport.Submit(op)
}

// restart replaces the balancer by one on a faulty transport.
func (s *site) restart(c api.Config, before func(*api.Op) error) {
	s.stop()
	c.Strict = true
	lib := api.New(&faulty{s.balancer.Transport(), before}, c)
	s.t.Cleanup(func() { lib.Exit() })
	s.loops, s.stop = start(s.t, lib, &s.config)
}

func TestAcceptsFail(t *testing.T) {
	withSite(t, 1, func(t *testing.T, s *site) {
		s.echo(0)
		var failures atomic.Int32
		s.restart(api.Config{}, func(op *api.Op) error {
			if op.Kind == api.KindAccept && failures.Add(1) <= 1000 {
				return syscall.EMFILE
			}
			return nil
		})
		synctest.Wait()
		if failures.Load() > 1000 {
			t.Error("the loop retries without a pause")
		}
		s.expectVisits(strings.Repeat("0", 100))
		if s.logged("\n") != 1 {
			t.Errorf("want one line, got:\n%s", &s.log)
		}
		s.expectIdle()
	})
}

func TestNoSocketForTheBackend(t *testing.T) {
	withSite(t, 2, func(t *testing.T, s *site) {
		s.echo(0)
		s.echo(1)
		var sockets atomic.Int32
		s.restart(api.Config{}, func(op *api.Op) error {
			if op.Kind == api.KindSocket && sockets.Add(1) == 2 { // the first is the listener
				return syscall.EMFILE
			}
			return nil
		})
		s.expectVisits("x1010")
		if s.logged("dial: ") != 1 {
			t.Errorf("the log has:\n%s", &s.log)
		}
		s.expectIdle()
	})
}

func TestShutdownFails(t *testing.T) {
	withSite(t, 1, func(t *testing.T, s *site) {
		s.restart(api.Config{}, func(op *api.Op) error {
			if op.Kind == api.KindShutdown {
				return syscall.ENOTCONN
			}
			return nil
		})
		client, server := s.connect()
		client.CloseWrite()
		expectReset(t, server)
		s.expectIdle()
	})
}

// When a reset meets a pending push and a pending pop, the pop may report EOF, and may do so first.
func TestFalseEOF(t *testing.T) {
	withSite(t, 1, func(t *testing.T, s *site) {
		s.restart(api.Config{}, func(op *api.Op) error {
			done := op.Done
			op.Done = func(op *api.Op) {
				if op.Kind == api.KindWrite && op.Err != nil {
					time.AfterFunc(time.Second, func() { done(op) })
					return
				}
				if op.Kind == api.KindRead && errors.Is(op.Err, syscall.ECONNRESET) {
					op.Err, op.EOF = nil, true
				}
				done(op)
			}
			return nil
		})
		client, server := s.connect()
		fill(t, client)
		server.SetLinger(0)
		server.Close()
		expectReset(t, client)
		s.expectIdle()
	})
}

// A loop that fails resets its sessions, and frees their buffers.
func TestLoopFails(t *testing.T) {
	withSite(t, 1, func(t *testing.T, s *site) {
		const maxOps = 100
		s.restart(api.Config{MaxOps: maxOps}, func(*api.Op) error { return nil })
		client, server := s.connect()
		busy, _ := s.connect()
		fill(t, busy)
		for range maxOps {
			s.loops[0].lib.Timer(0, time.Hour)
		}
		s.clients.Net().Dial("tcp", "balancer:8000") // there is no room for this client's operations
		expectReset(t, client)
		expectReset(t, server)
		if err := s.stop(); !errors.Is(err, syscall.ENOBUFS) {
			t.Errorf("the balancer has ended with %v", err)
		}
	})
}

// The signal can close the listener while an accept is in the batch.
func TestAcceptAfterTheStop(t *testing.T) {
	var log strings.Builder
	l := &loop{config: &config{log: newLogger(&log)}}
	if err := l.handleListener(&api.Completion{Op: api.OpAccept, Err: syscall.EBADF}); err != nil || len(l.batch) > 0 || log.Len() > 0 {
		t.Errorf("returned %v, submitted %v and logged %q", err, l.batch, &log)
	}
}

func TestFailedFlushFreesItsBuffers(t *testing.T) {
	l := &loop{lib: api.New(api.NewMemory(), api.Config{Strict: true})}
	l.submit(api.Submission{Op: api.OpPush, QD: 1, SGA: l.lib.Alloc(1)})
	l.lib.Exit()
	if err := l.flush(); err == nil || len(l.lib.Leaks()) > 0 {
		t.Errorf("flush has returned %v, and leaked %v", err, l.lib.Leaks())
	}
}

func TestFailedLoopStopsTheOthers(t *testing.T) {
	ringtailtest.Link{}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		s := newSite(t, network, 2, 1)
		synctest.Wait()
		s.loops[0].lib.Exit()
		synctest.Wait()
		if stats := s.loops[1].lib.Stats(); stats.Queues > 0 {
			t.Errorf("the other loop still has %+v", stats)
		}
		if err := s.stop(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("the balancer has ended with %v", err)
		}
	})
}
