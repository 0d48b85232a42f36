package main

import (
	"container/list"
	"context"
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A token is the program's number of an operation. Its lower half is an index in operations.results. Its upper half counts
// operations, so that a stale token differs from the next one with that index.
type token uint64

// none has an index that no operation has.
const none = ^token(0)

func (id token) index() int { return int(uint32(id)) }

// operations are those whose results the program has not taken. A server passes all its tokens to every demi_wait_any.
// LibOS.WaitAny would reserve and release each of them, so this table has the tokens, and takes completions by WaitNext.
type operations struct {
	results table[result]
	pending []token // by the same index; none if the operation is not pending. It is compact, for waitAny
	indexes map[api.Token]int
	count   uint32    // of all operations so far
	kept    list.List // the tokens of results that were done during a wait for others, oldest first

	// The context of the last wait that had a timeout. A new one for each wait would cost more than a message.
	timer     context.Context
	stopTimer context.CancelFunc
}

// A result is the state of an operation.
type result struct {
	token token
	place *list.Element // in operations.kept, or nil
	qd    int

	opcode   api.Opcode
	accepted int // a descriptor
	from     netip.AddrPort
	sga      api.SGA
	err      error
}

// started returns the token of an op that the queue API has started, or its error.
func (t *thread) started(qd int, id api.Token, err error) (token, error) {
	if errors.Is(err, syscall.ENOBUFS) { // too many operations
		err = syscall.EAGAIN
	}
	if err != nil {
		return 0, err
	}
	t.count = max(t.count+1, 1) // no token is 0
	i := t.results.add(result{qd: qd})
	r := t.results.at(i)
	r.token, t.indexes[id] = token(t.count)<<32|token(i), i
	if i == len(t.pending) {
		t.pending = append(t.pending, 0)
	}
	t.pending[i] = r.token
	return r.token, nil
}

// waitAny takes the result of the first of ids that is done, and returns its offset. A negative timeout is none.
func (t *thread) waitAny(ids []token, timeout time.Duration, out *result) (int, error) {
	if i := firstNotIn(t.pending, ids); i >= 0 {
		r := t.results.at(ids[i].index())
		if r == nil || r.place == nil || r.token != ids[i] {
			return 0, syscall.EINVAL
		}
		t.take(r, out)
		return i, nil
	}
	for end := deadline(timeout); ; {
		r, err := t.complete(end)
		if err != nil {
			return 0, err
		}
		if i := slices.Index(ids, r.token); i >= 0 {
			t.take(r, out)
			return i, nil
		}
		t.keep(r)
	}
}

// keep records that a result is done, for a later wait.
func (o *operations) keep(r *result) { r.place = o.kept.PushBack(r.token) }

// firstNotIn returns the offset of the first token that is not pending, or -1.
func firstNotIn(pending, ids []token) int {
	for i, id := range ids {
		if at := id.index(); uint(at) >= uint(len(pending)) || pending[at] != id {
			return i
		}
	}
	return -1
}

// waitNext takes the oldest result.
func (t *thread) waitNext(timeout time.Duration, out *result) (err error) {
	var r *result
	if oldest := t.kept.Front(); oldest != nil {
		r = t.results.at(oldest.Value.(token).index())
	} else if r, err = t.complete(deadline(timeout)); err != nil {
		return err
	}
	t.take(r, out)
	return nil
}

func (t *thread) take(r, out *result) {
	if r.place != nil {
		t.kept.Remove(r.place)
	}
	*out = *r
	t.results.remove(r.token.index())
}

// complete waits until another operation is done, and returns its result. It takes only one completion: while there are
// more, the host collects the program's next pushes and sends them together.
func (t *thread) complete(deadline time.Time) (*result, error) {
	var next [1]api.Completion
	for {
		ctx := t.until(deadline)
		_, err := t.lib.WaitNext(ctx, next[:])
		if err == nil {
			break
		}
		if !errors.Is(err, context.DeadlineExceeded) || time.Until(deadline) <= 0 {
			return nil, err
		}
	}
	c := &next[0]
	r := t.results.at(t.indexes[c.Token])
	delete(t.indexes, c.Token)
	t.pending[r.token.index()] = none
	r.opcode, r.from, r.sga, r.err = c.Op, c.From, c.SGA, c.Err
	if c.Op == api.OpPush { // some programs never take these results
		c.SGA.Free()
		r.sga = api.SGA{}
	}
	switch q := t.queues.at(r.qd - firstQD); {
	case c.Op == api.OpAccept && c.Err == nil:
		r.accepted = firstQD + t.queues.add(queue{qd: c.New, state: connected})
	case q.qd != c.QD: // the queue was closed, and its descriptor may belong to another one by now
	case c.Op == api.OpPush:
		q.pushes--
	case c.Op == api.OpConnect && c.Err == nil:
		q.move(connected)
	case c.Op == api.OpConnect:
		q.move(refused)
	}
	return r, nil
}

// deadline returns the end of a wait, or the zero time if the timeout is negative.
func deadline(timeout time.Duration) time.Time {
	if timeout < 0 {
		return time.Time{}
	}
	return time.Now().Add(timeout)
}

// until returns a context that ends at the deadline, or earlier.
func (o *operations) until(deadline time.Time) context.Context {
	if deadline.IsZero() {
		return context.Background()
	}
	if o.timer != nil {
		if end, _ := o.timer.Deadline(); !end.After(deadline) && (o.timer.Err() == nil || time.Until(deadline) <= 0) {
			return o.timer
		}
		o.stopTimer()
	}
	o.timer, o.stopTimer = context.WithDeadline(context.Background(), deadline)
	return o.timer
}
