package api_test

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap"
)

// more is the length of a push that does not fit into the buffers of two hosts, or of a host and
// the kernel.
const more = 8 << 20

// cutPush ends a stream while a push is pending, and returns the result of the push. want is the
// error that the far end must read after the bytes that the push has sent.
func (w *testbed) cutPush(want error, end func(qd api.QD)) (api.QD, error) {
	w.Helper()
	qd, far := w.connected()
	push := must1(w.lib.Push(qd, sga(more)))
	must1(far.Read(make([]byte, 1)))
	read, failed := make(chan int, 1), make(chan error, 1)
	reads := func() {
		n, err := io.Copy(io.Discard, far)
		read <- 1 + int(n)
		failed <- err
	}
	if want == nil {
		go reads() // otherwise a close that waits for the push would hang
		end(qd)
	} else {
		end(qd)
		go reads()
	}
	c := wait(w, w.lib, push)
	w.late = true
	if n := <-read; n != c.N || want == nil && n != more {
		w.Errorf("the far end read %d bytes of %d that were sent", n, c.N)
	}
	if err := <-failed; !errors.Is(err, want) {
		w.Errorf("the far end found %v, want %v", err, want)
	}
	return qd, c.Err
}

// popToEnd pops until the stream ends or fails.
func (r bubbleRig) popToEnd(l *api.LibOS, qd api.QD) (n int, err error) {
	r.Helper()
	for {
		c := r.soon(l, must1(l.Pop(qd)))
		c.SGA.Free()
		if c.Err != nil || c.EOF {
			return n, c.Err
		}
		n += c.N
	}
}

// If a close cuts off a push, the peer must not take a part for the whole. Bytes of pushes that
// completed before still arrive.
func TestCloseCutsPush(t *testing.T) {
	const first, second = 50_000, 300_000
	for name, c := range map[string]struct {
		linger time.Duration // 0: none
		reads  time.Duration // when the peer begins to read
		close  func(r bubbleRig, qd api.QD)
		whole  bool
	}{
		"Close":               {close: func(r bubbleRig, qd api.QD) { must(r.client.Close(qd)) }},
		"AsyncClose":          {close: func(r bubbleRig, qd api.QD) { r.soon(r.client, must1(r.client.AsyncClose(qd))) }},
		"Linger":              {linger: time.Minute, reads: time.Second, close: func(r bubbleRig, qd api.QD) { must(r.client.Close(qd)) }, whole: true},
		"Linger is too short": {linger: time.Second, reads: time.Minute, close: func(r bubbleRig, qd api.QD) { must(r.client.Close(qd)) }},
		"Shutdown":            {close: func(r bubbleRig, qd api.QD) { must(r.client.Shutdown(qd, api.ShutWrite)) }, whole: true},
		"Shutdown, then Close": {close: func(r bubbleRig, qd api.QD) {
			must(r.client.Shutdown(qd, api.ShutWrite))
			must(r.client.Close(qd))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r bubbleRig) {
				server, client := r.pair()
				if c.linger > 0 {
					must(r.client.SetOption(client, api.Linger(c.linger)))
				}
				done := r.soon(r.client, must1(r.client.Push(client, sga(first))))
				push := must1(r.client.Push(client, sga(second)))
				read, failed := make(chan int, 1), make(chan error, 1)
				go func() {
					time.Sleep(c.reads)
					n, err := r.popToEnd(r.server, server)
					read <- n
					failed <- err
				}()
				c.close(r, client)
				cut := r.soon(r.client, push)
				if whole := cut.Err == nil && cut.N == second; whole != c.whole || done.Err != nil {
					t.Errorf("the pushes: %v, %d bytes and %v", done.Err, cut.N, cut.Err)
				}
				if n := <-read; n != first+cut.N {
					t.Errorf("the peer read %d bytes, %d and %d were sent", n, first, cut.N)
				}
				if err := <-failed; errors.Is(err, syscall.ECONNRESET) == c.whole {
					t.Errorf("behind them the peer found %v", err)
				}
			})
		})
	}
}

// Pushes before a Shutdown go on, pushes after it fail, and all complete in their order.
func TestPushBehindShutdown(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		server, client := r.pair()
		pushes := r.pushAll(r.client, client, 2, 200_000)
		must(r.client.Shutdown(client, api.ShutWrite))
		pushes = append(pushes, must1(r.client.Push(client, sga(1))))
		r.popAll(r.server, server, 2, 200_000, 64<<10)
		r.popEOF(r.server, server)
		synctest.Wait()
		out := make([]api.Completion, 4)
		if n := must1(r.client.WaitNext(ctx, out)); n != len(pushes) {
			t.Fatalf("%d of %d pushes are complete", n, len(pushes))
		}
		for i, want := range []error{nil, nil, syscall.EPIPE} {
			if c := out[i]; c.Token != pushes[i] || !errors.Is(c.Err, want) {
				t.Errorf("completion %d is of push %d: %v, want %v", i, slices.Index(pushes, c.Token), c.Err, want)
			}
		}
	})
}

// The host writes pushes that wait together in one call, which must not swallow the error.
func TestFirstOfSeveralPushesReportsTheCause(t *testing.T) {
	for _, cause := range []error{syscall.ECONNRESET, syscall.ETIMEDOUT} {
		inBubble(t, func(t *testing.T, r bubbleRig) {
			server, client := r.pair()
			pushes := r.pushAll(r.client, client, 30, 20_000)
			if cause == syscall.ETIMEDOUT {
				must(r.client.SetOption(client, api.UserTimeout(time.Second)))
				must(r.devs[0].SetFaults(wrap.Faults{Drop: 1}))
			}
			must(r.server.SetOption(server, api.Linger(0)))
			must(r.server.Close(server))
			var first error
			for _, push := range pushes {
				first = cmp.Or(first, r.soon(r.client, push).Err)
			}
			r.fails("the first push that fails", first, cause)
		})
	}
}

// Host.Drain waits for pending pushes.
func TestDrainWaitsForPushes(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		server, client := r.pair()
		push := must1(r.client.Push(client, sga(300_000)))
		must(r.client.Shutdown(client, api.ShutWrite))
		drained := make(chan error, 1)
		go func() { drained <- r.hosts[1].Drain(ctx) }()
		if n, err := r.popToEnd(r.server, server); n != 300_000 || err != nil {
			t.Errorf("%d bytes came, %v", n, err)
		}
		if c := r.soon(r.client, push); c.Err != nil {
			t.Errorf("the push: %v", c.Err)
		}
		must(r.client.Close(client))
		must(<-drained)
	})
}
