package main

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// waitAny waits until one of the operations has finished, moves its result to out, and returns its
// offset in ids. A negative timeout means no timeout.
func (t *thread) waitAny(ids []token, timeout time.Duration, out *result) (int, error) {
	if offset := t.ops.firstNotPending(ids); offset >= 0 {
		r := t.ops.findKept(ids[offset])
		if r == nil {
			return 0, syscall.EINVAL
		}
		t.ops.take(r, out)
		return offset, nil
	}
	deadline := deadlineAfter(timeout)
	for {
		r, err := t.nextResult(deadline)
		if err != nil {
			return 0, err
		}
		if offset := slices.Index(ids, r.token); offset >= 0 {
			t.ops.take(r, out)
			return offset, nil
		}
		t.ops.keep(r)
	}
}

// waitNext is like waitAny for all operations of the thread. It takes the oldest result.
func (t *thread) waitNext(timeout time.Duration, out *result) error {
	if r := t.ops.oldestKept(); r != nil {
		t.ops.take(r, out)
		return nil
	}
	r, err := t.nextResult(deadlineAfter(timeout))
	if err != nil {
		return err
	}
	t.ops.take(r, out)
	return nil
}

// nextResult waits until another operation has finished. The caller must take or keep its result.
func (t *thread) nextResult(deadline time.Time) (*result, error) {
	// One completion at a time is faster than a batch: while further completions are queued, the
	// host collects the program's pushes and sends them together.
	var next [1]api.Completion
	for {
		_, err := t.lib.WaitNext(t.contexts.endingBy(deadline), next[:])
		if err == nil {
			r := t.ops.finish(&next[0])
			t.updateQueues(&next[0], r)
			return r, nil
		}
		endedEarly := errors.Is(err, context.DeadlineExceeded) && time.Until(deadline) > 0
		if !endedEarly {
			return nil, err
		}
	}
}

// updateQueues applies a completion to its queue. After an accept, it adds the new queue, and
// stores its descriptor in r.
func (t *thread) updateQueues(c *api.Completion, r *result) {
	switch q := t.queues.at(r.qd - firstQD); {
	case c.Op == api.OpAccept && c.Err == nil:
		r.accepted = firstQD + t.queues.add(queue{qd: c.New, state: connected})
	case q.qd != c.QD: // the queue was closed, and its descriptor may belong to another queue by now
	case c.Op == api.OpPush:
		q.pushes--
	case c.Op == api.OpConnect && c.Err == nil:
		q.move(connected)
	case c.Op == api.OpConnect:
		q.move(refused)
	}
}

// deadlineAfter returns the end of a wait, or the zero time if the timeout is negative.
func deadlineAfter(timeout time.Duration) time.Time {
	if timeout < 0 {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}

// A contextCache reuses the context of a wait for later waits, because a new context with a
// deadline costs more than a message. The zero value is empty.
type contextCache struct {
	ctx    context.Context
	cancel context.CancelFunc
}

// endingBy returns a context that ends at the deadline or earlier. If it ends earlier, the caller
// asks again. The zero time means no deadline.
func (c *contextCache) endingBy(deadline time.Time) context.Context {
	if deadline.IsZero() {
		return context.Background()
	}
	if c.ctx != nil {
		if c.suits(deadline) {
			return c.ctx
		}
		c.cancel()
	}
	c.ctx, c.cancel = context.WithDeadline(context.Background(), deadline)
	return c.ctx
}

// suits reports whether the cached context can serve a wait with this deadline.
func (c *contextCache) suits(deadline time.Time) bool {
	if end, _ := c.ctx.Deadline(); end.After(deadline) {
		return false
	}
	// A context that has ended still suits a poll, whose deadline has passed too.
	return c.ctx.Err() == nil || time.Until(deadline) <= 0
}
