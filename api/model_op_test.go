package api_test

import (
	"errors"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A modelOp is an op whose completion was not checked yet.
type modelOp struct {
	op    api.Opcode
	qd    api.QD
	sga   api.SGA        // the data of a push
	addr  netip.AddrPort // the address of a Connect or PushTo
	max   int            // the size of a pop, or 0 for the default
	delay time.Duration  // the duration of a timer

	token     api.Token
	submitted time.Time
	canceled  bool // Cancel was called with its token
	refused   bool // SubmitAll was called on a closed queue

	// At most one of these is the op's queue.
	end      *streamEnd
	listener *modelListener
	dgram    *dgramSocket
	memory   *modelMemory

	push   *modelPush
	pop    *modelPop
	result *memoryResult
}

// gone reports whether the op's queue is closed.
func (o *modelOp) gone() bool {
	return o.end != nil && o.end.closed || o.listener != nil && o.listener.closed || o.dgram != nil && o.dgram.closed ||
		o.memory != nil && o.memory.closed
}

// tag makes the descriptor of a new queue its user data, spies on the queue, and returns qd.
func (h *modelHost) tag(qd api.QD) api.QD {
	if err := h.lib.SetUserData(qd, qd); !errors.Is(err, net.ErrClosed) { // exit may have begun
		must(err)
	}
	h.spyOn(qd)
	return qd
}

// alloc returns a copy of p in memory of the LibOS.
func (h *modelHost) alloc(p []byte) api.SGA {
	sga := h.lib.Alloc(len(p))
	for _, seg := range sga.Segs {
		p = p[copy(seg, p):]
	}
	return sga
}

// submit records an op and starts it. It returns false if the queue is closed. m.mu is held, so that the
// completion is checked after the record.
func (h *modelHost) submit(o *modelOp) bool {
	o.submitted = time.Now()
	if h.m.batches || h.collects {
		o.refused = o.gone()
		h.batch = append(h.batch, o)
		if !h.collects {
			h.submitBatch()
		}
		return !o.refused
	}
	var err, want error
	o.token, err = o.call(h.lib)
	if o.gone() {
		want = syscall.EBADF
	}
	if !errors.Is(err, want) {
		h.m.errorf("%v on QD %d: %v, want %v", o.op, o.qd, err, want)
	}
	if err != nil {
		o.sga.Free()
		return false
	}
	h.pending = append(h.pending, o)
	return true
}

// inOneBatch starts the ops that f submits by one call of SubmitAll. m.mu is held.
func (h *modelHost) inOneBatch(f func()) {
	h.collects = true
	f()
	h.collects = false
	h.submitBatch()
}

func (h *modelHost) submitBatch() {
	var subs []api.Submission
	for _, o := range h.batch {
		subs = append(subs, api.Submission{Op: o.op, QD: o.qd, SGA: o.sga, Addr: o.addr, N: o.max, Timeout: o.delay})
	}
	must(h.lib.SubmitAll(subs))
	for i, o := range h.batch {
		o.token = subs[i].Token
	}
	h.pending = append(h.pending, h.batch...)
	h.batch = nil
}

// call starts the op by its own method.
func (o *modelOp) call(lib *api.LibOS) (api.Token, error) {
	switch {
	case o.op == api.OpAccept:
		return lib.Accept(o.qd)
	case o.op == api.OpConnect:
		return lib.Connect(o.qd, o.addr)
	case o.op == api.OpPush && o.addr.IsValid():
		return lib.PushTo(o.qd, o.sga, o.addr)
	case o.op == api.OpPush:
		return lib.Push(o.qd, o.sga)
	case o.op == api.OpPop && o.max > 0:
		return lib.PopN(o.qd, o.max)
	case o.op == api.OpPop:
		return lib.Pop(o.qd)
	case o.op == api.OpTimer:
		return lib.Timer(o.qd, o.delay)
	}
	return lib.AsyncClose(o.qd)
}

// cancel cancels an op. m.mu is held.
func (h *modelHost) cancel(o *modelOp) {
	o.canceled = true
	if o.op == api.OpConnect {
		o.end.s.cut = true
	}
	switch err := h.lib.Cancel(o.token); {
	case errors.Is(err, syscall.EINVAL): // the op was dropped, or a goroutine is about to check its completion
	case err != nil:
		h.m.errorf("cancel: %v", err)
	case o.memory != nil:
		o.memory.canceled(o)
	}
}

// got compares a completion with what was expected. m.mu is held.
func (h *modelHost) got(c api.Completion) {
	m := h.m
	i := slices.IndexFunc(h.pending, func(o *modelOp) bool { return o.token == c.Token })
	if i < 0 {
		m.errorf("a completion that nobody expects, or the second one: %+v", c)
		return
	}
	defer c.SGA.Free()
	o := h.pending[i]
	h.pending = slices.Delete(h.pending, i, i+1)
	m.completions++
	h.seen[o.op.String()]++
	if c.Err != nil {
		h.seen[o.op.String()+" failed"]++
	}
	m.compareFields(o, c)
	isCanceled := errors.Is(c.Err, syscall.ECANCELED)
	if isCanceled && !o.canceled && !o.gone() {
		m.errorf("nobody has canceled it: %v", c.Err)
	}
	switch {
	case o.refused:
		h.seen["refused submissions"]++
		if !errors.Is(c.Err, syscall.EBADF) {
			m.errorf("%v on a closed queue: %v", o.op, c.Err)
		}
	case o.op == api.OpTimer:
		if took := time.Since(o.submitted); !isCanceled && (c.Err != nil || took < o.delay) {
			m.errorf("a timer of %v completes after %v: %v", o.delay, took, c.Err)
		}
	case o.op == api.OpClose:
		if c.Err != nil {
			m.errorf("AsyncClose: %v", c.Err)
		}
	case o.listener != nil:
		h.accepted(o, c)
	case o.dgram != nil:
		m.gotDgram(o, c)
	case o.memory != nil:
		m.gotMemory(o, c)
	case o.op == api.OpConnect:
		h.connected(o, c)
	case o.push != nil:
		m.pushed(o, c)
	default:
		m.popped(o, c)
	}
}

// compareFields compares every field of a completion. A field that depends on the state of the queue is
// taken from c, and the model of the queue checks it. A field that the op does not use must be zero.
func (m *model) compareFields(o *modelOp, c api.Completion) {
	want := api.Completion{Token: o.token, QD: o.qd, Op: o.op, SGA: o.sga}
	if o.qd != 0 && !o.refused {
		want.UserData = o.qd
	}
	if cause := errors.Unwrap(c.Err); o.op == api.OpTimer && cause == syscall.ECANCELED {
		want.Err = &api.Error{Op: "timer", Err: cause}
	} else if cause != nil {
		want.Err = &api.Error{Op: o.op.String(), QD: o.qd, Addr: o.addr, Err: cause}
	}
	switch {
	case o.refused:
	case o.op == api.OpPush && (o.end != nil || c.Err == nil):
		want.N = c.N
	case c.Err != nil:
	case o.op == api.OpAccept:
		want.New, want.From, want.To = c.New, c.From, o.listener.addr
	case o.op == api.OpPop && o.dgram != nil:
		want.SGA, want.N, want.Truncated, want.From = c.SGA, c.SGA.Len(), c.Truncated, c.From
	case o.op == api.OpPop:
		want.SGA, want.N, want.Truncated, want.EOF = c.SGA, c.SGA.Len(), c.Truncated, c.EOF
	}
	got := reflect.ValueOf(c)
	for field, value := range reflect.ValueOf(want).Fields() {
		if v := got.FieldByIndex(field.Index); !reflect.DeepEqual(v.Interface(), value.Interface()) {
			m.errorf("%v on QD %d (error %v): %s is %v, want %v", o.op, o.qd, c.Err, field.Name, v, value)
		}
	}
}
