package api_test

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// A modelMemory is a memory queue. Its ops execute within their calls, so the model predicts the result of
// each op, and the call that completes it.
type modelMemory struct {
	host         *modelHost
	qd           api.QD
	limit        api.MemoryLimit
	closed, shut bool
	messages     [][]byte
	bytes        int        // of the messages
	pushes, pops []*modelOp // the ops that wait
}

// A memoryResult is the predicted result of an op on a memory queue.
type memoryResult struct {
	message []byte // the whole message that a push has added, or that a pop has removed
	eof     bool
	err     error
}

func (h *modelHost) newMemory(bytes int) {
	q := &modelMemory{host: h, limit: api.MemoryLimit{Bytes: bytes, Messages: 4}}
	q.qd = h.tag(must1(h.lib.MemoryQueue(q.limit)))
	h.m.memories = append(h.m.memories, q)
}

// push pushes size bytes, or none.
func (q *modelMemory) push(size int) {
	p := &modelPush{seed: uint64(q.host.m.steps), size: size}
	o := &modelOp{op: api.OpPush, qd: q.qd, sga: q.host.alloc(p.content()), memory: q, push: p}
	switch {
	case !q.host.submit(o):
	case q.shut:
		q.complete(o, memoryResult{err: syscall.EPIPE})
	case size > q.limit.Bytes:
		q.complete(o, memoryResult{err: syscall.EMSGSIZE})
	default:
		q.pushes = append(q.pushes, o)
		q.advance()
	}
}

func (q *modelMemory) pop(size int) {
	if o := (&modelOp{op: api.OpPop, qd: q.qd, memory: q, max: size}); q.host.submit(o) {
		q.pops = append(q.pops, o)
		q.advance()
	}
}

// advance completes the ops that need not wait any longer.
func (q *modelMemory) advance() {
	for {
		switch {
		case len(q.pushes) > 0 && len(q.messages) < q.limit.Messages && q.bytes+q.pushes[0].push.size <= q.limit.Bytes:
			message := q.pushes[0].push.content()
			q.messages = append(q.messages, message)
			q.bytes += len(message)
			q.complete(q.pushes[0], memoryResult{message: message})
		case len(q.pops) > 0 && len(q.messages) > 0:
			message := q.messages[0]
			q.messages = q.messages[1:]
			q.bytes -= len(message)
			q.complete(q.pops[0], memoryResult{message: message})
		case len(q.pops) > 0 && q.shut:
			q.complete(q.pops[0], memoryResult{eof: true})
		default:
			return
		}
	}
}

// complete records the result of an op that must be done by now. It also cancels the op, which changes
// the completion only if the op has stalled.
func (q *modelMemory) complete(o *modelOp, result memoryResult) {
	isOp := func(other *modelOp) bool { return other == o }
	q.pushes = slices.DeleteFunc(q.pushes, isOp)
	q.pops = slices.DeleteFunc(q.pops, isOp)
	o.result = &result
	q.host.lib.Cancel(o.token) // fails if the completion was taken
}

// canceled records a successful call of Cancel.
func (q *modelMemory) canceled(o *modelOp) {
	if o.result == nil {
		q.complete(o, memoryResult{err: syscall.ECANCELED})
		q.advance()
	}
}

func (m *model) gotMemory(o *modelOp, c api.Completion) {
	want := cmp.Or(o.result, &memoryResult{err: syscall.ECANCELED}) // by a close
	n := min(len(want.message), cmp.Or(o.max, math.MaxInt))
	if !errors.Is(c.Err, want.err) || c.EOF != want.eof || c.N != n || c.Truncated != (n < len(want.message)) {
		m.errorf("%v on a memory queue: N %d, EOF %v, Truncated %v, error %v; want %d of %d bytes, EOF %v, error %v",
			o.op, c.N, c.EOF, c.Truncated, c.Err, n, len(want.message), want.eof, want.err)
	} else if o.op == api.OpPop && !bytes.Equal(c.SGA.Append(nil), want.message[:n]) {
		m.errorf("a memory queue has changed a message of %d bytes", len(want.message))
	}
	if o.op == api.OpPop && n > 0 {
		o.memory.host.seen["messages"]++
	}
}

func (q *modelMemory) shutdown() {
	if err := q.host.lib.Shutdown(q.qd, api.ShutWrite); q.closed != errors.Is(err, syscall.EBADF) || err != nil && !q.closed {
		q.host.m.errorf("shutdown of a memory queue, closed %v: %v", q.closed, err)
	}
	q.shut = true
	q.advance()
}

func (q *modelMemory) close() {
	if err := q.host.lib.Close(q.qd); q.closed != errors.Is(err, syscall.EBADF) {
		q.host.m.errorf("close of a memory queue, closed %v: %v", q.closed, err)
	}
	q.closed = true
	q.pushes, q.pops = nil, nil
}
