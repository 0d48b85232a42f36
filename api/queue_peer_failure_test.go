package api_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A reset ends the pending ops.
func TestPeerResets(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		server, client := r.pair()
		pop := must1(r.client.Pop(client))
		push := must1(r.client.Push(client, api.SGAOf(make([]byte, 1<<20))))
		time.Sleep(time.Second)
		must(r.server.SetOption(server, api.Linger(0)))
		must(r.server.Close(server))
		first := r.soon(r.client, pop)
		r.fails("the pop", first.Err, syscall.ECONNRESET)
		c := r.soon(r.client, push)
		r.fails("the push", c.Err, syscall.ECONNRESET, syscall.EPIPE)
		if c.N == 0 || c.N == 1<<20 {
			t.Errorf("the push of which some was accepted: %+v", c)
		}
		r.fails("a later push", r.soon(r.client, must1(r.client.Push(client, api.SGAOf([]byte("x"))))).Err, syscall.ECONNRESET, syscall.EPIPE)
		must(r.client.Close(client))
	})
}

// A peer that does not read delays no other connection. When it reads, it gets all bytes, also
// those that were pushed while the window was too small for a segment.
func TestPeerStalls(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		stalled, client := r.pair()
		server, other := r.pair()
		size := testenv.Size(256<<10, 1<<20, 1<<20) // more than the buffers
		push := r.pushAll(r.client, client, 3, size)
		begin := time.Now()
		for range 100 {
			r.pushAll(r.client, other, 1, 5000)
			r.popAll(r.server, server, 1, 5000, 64<<10)
		}
		if d := time.Since(begin); d > time.Second {
			t.Errorf("100 exchanges with another peer took %v", d)
		}
		time.Sleep(time.Duration(testenv.Size(10, 120, 120)) * time.Minute)
		if c, err := r.client.Wait(ended, push[0]); err == nil {
			t.Fatalf("a push is complete that nobody has read: %+v", c)
		}
		r.popAll(r.server, stalled, 3, size, 30_000)
		for _, token := range push {
			if c := r.soon(r.client, token); c.Err != nil || c.N != size {
				t.Errorf("push: %+v", c)
			}
		}
	})
}

// A peer that disappears is detected by retransmissions, or by keep-alive on an idle connection.
func TestPeerVanishes(t *testing.T) {
	gone := []error{syscall.ETIMEDOUT, syscall.EHOSTUNREACH}
	reported := append(gone, syscall.EPIPE) // another op has returned the cause
	inBubble(t, func(t *testing.T, r bubbleRig) {
		_, listening := r.listen()
		left, pushing := r.pair()
		_, asking := r.pair()
		_, idle := r.pair()
		must(r.client.SetOption(asking, api.KeepAlive{On: true, Idle: time.Minute, Interval: time.Second, Count: 3}))
		lost := must1(r.server.Pop(left))
		beside := must1(r.server.Net().ListenPacket("udp4", "10.0.0.1:0"))
		must(r.devs[0].Close())

		down := r.soon(r.server, lost).Err
		r.fails("the pop of the one whose device is closed", down, syscall.ENETDOWN)
		if !errors.Is(down, hal.ErrClosed) {
			t.Errorf("%v does not say why", down)
		}
		_, _, err := beside.ReadFrom(make([]byte, 1))
		netTest{T: t}.fails("a read on the net API", err, syscall.ENETDOWN, false)
		if !errors.Is(err, hal.ErrClosed) {
			t.Errorf("%v does not say why", err)
		}
		asked := r.soon(r.client, must1(r.client.Pop(asking)))
		r.fails("a pop with keep-alive", asked.Err, gone...)
		pop := must1(r.client.Pop(pushing))
		push := must1(r.client.Push(pushing, api.SGAOf(make([]byte, 1<<20))))
		r.fails("a pop behind a push", r.soon(r.client, pop).Err, gone...)
		r.fails("a push", r.soon(r.client, push).Err, reported...)
		fresh := must1(r.client.Socket(api.TCP))
		r.fails("a connect", r.soon(r.client, must1(r.client.Connect(fresh, listening))).Err, gone...)

		// Without data or keep-alive a dead peer is not detected: RFC 9293, section 3.8.4.
		quiet := must1(r.client.Pop(idle))
		time.Sleep(24 * time.Hour)
		if c, err := r.client.Wait(ended, quiet); err == nil {
			t.Errorf("the pop of an idle connection: %+v", c)
		}
		must(r.client.Close(idle))
		r.fails("it, closed", r.soon(r.client, quiet).Err, syscall.ECANCELED)
	})
}
