package wgquick

import (
	"sync/atomic"
	"time"
)

const (
	// windowSize is how many packets of one direction wireguard-go may hold before it gets no more.
	windowSize = 256

	// smallBatch is how many packets are worth a system call of their own.
	smallBatch = 16

	// lostAfter is how long no packet may come out before the others count as dropped. It is short, because any sender of
	// invalid datagrams can fill a window.
	lostAfter = time.Millisecond

	// flushTimeout is how long Close waits for the packets that are inside. It has to end, because some may have been dropped.
	flushTimeout = time.Second
)

// A window limits the packets of one direction that are inside of wireguard-go. Each takes a buffer of 64 KiB there, and
// its own limit is 131,072 packets. Without a window a flood of datagrams takes a gigabyte within two seconds.
//
// The count is an estimate: wireguard-go drops packets without a report, and sends some of its own.
type window struct {
	inside  atomic.Int32
	leaving atomic.Int32  // calls between beginExit and endExit; they may wait for the socket or the host
	left    chan struct{} // endExit sends a token
}

func newWindow() *window { return &window{left: make(chan struct{}, 1)} }

// wait returns when wireguard-go may get a batch. A full window has to become half empty, so that dropped packets never
// occupy more than half of it.
func (w *window) wait() {
	if w.inside.Load() < windowSize {
		return
	}
	for w.inside.Load() > windowSize/2 {
		w.awaitExit()
	}
}

// gather holds back a small batch while earlier packets are inside, so that the batch can grow. queued returns its size.
// wireguard-go sends each batch by its own system call, and never joins the batches that wait for the socket. Without
// this, the responses on 64 connections leave one by one, at half the rate.
func (w *window) gather(queued func() int) {
	for w.inside.Load() > 0 && queued() < smallBatch {
		w.awaitExit()
	}
}

// awaitExit returns when packets have come out, or after lostAfter. In that case the packets inside count as dropped,
// unless some are just leaving.
func (w *window) awaitExit() {
	select {
	case <-w.left:
	case <-time.After(lostAfter):
		if w.leaving.Load() == 0 && len(w.left) == 0 {
			w.inside.Store(0)
		}
	}
}

// flush waits until all packets have come out, at most for flushTimeout. It polls, because wait may take the tokens.
func (w *window) flush() {
	for begin := time.Now(); w.inside.Load() > 0 && time.Since(begin) < flushTimeout; {
		time.Sleep(lostAfter)
	}
}

func (w *window) enter(packets int) { w.inside.Add(int32(packets)) }

func (w *window) beginExit() { w.leaving.Add(1) }

func (w *window) endExit(packets int) {
	if n := w.inside.Add(-int32(packets)); n < 0 {
		w.inside.Add(-n)
	}
	select {
	case w.left <- struct{}{}:
	default:
	}
	w.leaving.Add(-1)
}
