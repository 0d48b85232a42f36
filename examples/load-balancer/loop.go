package main

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

const (
	batchSize   = 256 // the most completions that one wait returns
	acceptPause = 100 * time.Millisecond
)

// keepAlive finds peers that have vanished, whose sessions would otherwise stay open forever.
var keepAlive = api.KeepAlive{On: true, Idle: 15 * time.Second, Interval: 15 * time.Second, Count: 9}

// A loop serves the clients of one core. Only its own goroutine uses it, so it needs no lock.
type loop struct {
	*config
	lib      *api.LibOS
	listener api.QD
	pool     pool
	sessions map[*session]bool
	batch    []api.Submission // the operations that the next flush starts
	stopping bool
}

func newLoop(lib *api.LibOS, c *config) *loop {
	return &loop{config: c, lib: lib, pool: newPool(c.backends), sessions: map[*session]bool{}}
}

func (l *loop) listen(addr netip.AddrPort) (bound netip.AddrPort, err error) {
	if l.listener, err = l.lib.Socket(api.TCP); err != nil {
		return bound, err
	}
	l.lib.SetOption(l.listener, keepAlive) // the clients' connections inherit it
	if err := l.lib.Bind(l.listener, addr); err != nil {
		return bound, err
	}
	if err := l.lib.Listen(l.listener, 4096); err != nil {
		return bound, err
	}
	for range 64 { // so that a busy loop can admit many new clients at once
		l.lib.Accept(l.listener)
	}
	return l.lib.LocalAddr(l.listener)
}

// run accepts clients until ctx ends, and returns when their sessions have finished.
func (l *loop) run(ctx context.Context) error {
	context.AfterFunc(ctx, func() { l.lib.AsyncClose(l.listener) })

	completions := make([]api.Completion, batchSize)
	for !l.stopping || len(l.sessions) > 0 {
		n, err := l.lib.WaitNext(context.Background(), completions)
		for i := range n {
			c := &completions[i]
			if side, ok := c.UserData.(*side); ok {
				l.handleSide(side, c)
			} else {
				err = cmp.Or(err, l.handleListener(c))
			}
		}
		if err := cmp.Or(err, l.flush()); err != nil {
			return err
		}
	}
	return nil
}

// submit adds an operation to the batch.
func (l *loop) submit(s api.Submission) { l.batch = append(l.batch, s) }

// flush starts the whole batch with one call, so that its packets reach the device together.
func (l *loop) flush() error {
	err := l.lib.SubmitAll(l.batch)
	if err != nil {
		for _, s := range l.batch {
			if s.Token == 0 { // no completion will return this buffer
				s.SGA.Free()
			}
		}
	}
	l.batch = l.batch[:0]
	return err
}

// handleListener accepts clients, and takes the loop through its stop.
func (l *loop) handleListener(c *api.Completion) error {
	switch {
	case errors.Is(c.Err, syscall.ENETDOWN): // the device has failed for good
		return c.Err
	case errors.Is(c.Err, syscall.ECANCELED), errors.Is(c.Err, syscall.EBADF): // the listener is closed
	case c.Op == api.OpAccept && c.Err != nil: // such as EMFILE, so try again later
		l.log.failure("listener", c.Err)
		l.submit(api.Submission{Op: api.OpTimer, QD: l.listener, Timeout: acceptPause})
	case c.Op == api.OpAccept:
		l.open(c.New)
		l.submit(api.Submission{Op: api.OpAccept, QD: l.listener})
	case c.Op == api.OpTimer && c.QD == l.listener: // the pause is over
		l.submit(api.Submission{Op: api.OpAccept, QD: l.listener})
	case c.Op == api.OpClose: // ctx has ended
		l.stopping = true
		l.submit(api.Submission{Op: api.OpTimer, Timeout: l.stopTimeout})
	case c.Op == api.OpTimer: // the stop has timed out
		l.log.failure("stop", errors.New("resetting the connections that have outlasted --stop-timeout"))
		l.resetAll()
	}
	return nil
}

// exit closes the loop's queues, and frees the buffers of the operations that this cancels.
func (l *loop) exit() {
	l.resetAll() // only a loop that has failed has sessions left
	l.lib.Exit()
	for c := range l.lib.Completions(context.Background()) {
		c.SGA.Free()
	}
}

func (l *loop) resetAll() {
	for s := range l.sessions {
		l.reset(s)
	}
}
