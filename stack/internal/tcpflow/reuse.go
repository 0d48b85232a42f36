package tcpflow

import "gvisor.dev/gvisor/pkg/tcpip"

// Handshakes and flows make up most of the garbage of short connections, so a Set reuses them. Two
// rules keep a stale reference from reaching another connection:
//
//   - A halfOpen never leaves this package, and halfOpen.end removes it from everything that can
//     hold a reference to it.
//   - Flow.remove does the same for a flow, except for three holders: its owner, Set.due and the
//     waitingFlows. So a flow is recycled only when it leaves Set.due after its owner has given
//     it up, and every use of a waitingFlow checks the flow's number.
//
// Sockets are not reused, because the program's goroutines may hold them for any time.

// spares holds objects for reuse. The last one is probably still in the CPU's cache.
type spares[T any] []*T

// maxSpares is enough for the connections of several bursts. After a larger peak, the garbage
// collector frees the remaining objects.
const maxSpares = 256

func (s *spares[T]) put(v *T) {
	if len(*s) < maxSpares {
		*s = append(*s, v)
	}
}

// take returns a spare, or nil.
func (s *spares[T]) take() (v *T) {
	if last := len(*s) - 1; last >= 0 {
		v, (*s)[last] = (*s)[last], nil
		*s = (*s)[:last]
	}
	return v
}

func (fs *Set) newHalfOpen(ep *Endpoint, nic tcpip.NICID) *halfOpen {
	o := fs.spareHalfOpens.take()
	if o == nil {
		o = new(halfOpen)
		o.timer.Init(fs.clock, o.expire)
	}
	o.ep, o.nic, o.epoch = ep, nic, fs.routes.Epoch()
	return o
}

// recycle keeps a handshake that has ended, or has never begun.
func (o *halfOpen) recycle() {
	fs, timer := o.ep.fs, o.timer // the timer is stopped, and has the closure for o
	*o = halfOpen{}
	o.timer = timer
	fs.spareHalfOpens.put(o)
}

// newFlow returns a flow that is zero, except for its timer.
func (fs *Set) newFlow() *Flow {
	f := fs.spareFlows.take()
	if f == nil {
		f = fs.newFlows.New()
		f.timer.Init(fs.clock, f.expire)
	}
	return f
}

// recycleIfUnused recycles a flow that has just left Set.due, if the flow has been removed and its
// owner has given it up. It clears the flow at once, so that a stale reference crashes the tests
// instead of reaching another connection.
func (f *Flow) recycleIfUnused() {
	if f.path.Hop != nil || !f.disowned {
		return
	}
	fs, timer := f.fs, f.timer
	*f = Flow{}
	f.timer = timer
	fs.spareFlows.put(f)
}

// Ended returns a closed endpoint, which an owner can keep in place of a flow that it has given up.
func (fs *Set) Ended() *Endpoint { return &fs.ended }

// A waitingFlow is a flow in a queue from which Flow.remove does not remove it.
type waitingFlow struct {
	flow   *Flow
	number uint64 // the flow's
	since  int64  // when the flow has joined the queue
}

func (f *Flow) waitingSince(now int64) waitingFlow { return waitingFlow{f, f.number, now} }

// withFilledRead returns the flow if its reader has received bytes, and otherwise nil.
func (w waitingFlow) withFilledRead() *Flow {
	if f := w.flow; f.number == w.number && f.filled > 0 {
		return f
	}
	return nil
}

// withPendingAck returns the flow if it has a pending ACK, and otherwise nil.
func (w waitingFlow) withPendingAck() *Flow {
	if f := w.flow; f.number == w.number && f.ackPending {
		return f
	}
	return nil
}
