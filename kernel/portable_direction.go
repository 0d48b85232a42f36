package kernel

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A direction holds the reads of a socket, or its writes. A goroutine executes them one after
// the other. Accepts are reads, and the connect of a stream is a write.
type direction struct {
	ops   api.OpList
	op    *api.Op // being executed; it is in no list
	cause error   // why op is canceled

	// call executes an op, and setDeadline bounds its time. Ops wait while call is nil:
	// until a datagram socket is bound, or a stream is connected.
	call        func(*api.Op) error
	setDeadline func(time.Time) error

	deadline time.Time // of all ops; zero if there is none
	endError error     // of ops after the deadline
}

// aLongTimeAgo is a deadline that ends calls at once.
var aLongTimeAgo = time.Unix(1, 0)

// open lets the ops begin.
func (d *direction) open(call func(*api.Op) error, setDeadline func(time.Time) error) {
	d.call, d.setDeadline = call, setDeadline
	if !d.deadline.IsZero() {
		d.setDeadline(d.deadline)
	}
}

// end makes present and future ops fail with err from the time at on. If it is called twice,
// the first error stays: a write after a shutdown fails with EPIPE, even during a close.
func (d *direction) end(at time.Time, err error) {
	d.deadline, d.endError = at, cmp.Or(d.endError, err)
	if d.setDeadline != nil {
		d.setDeadline(at)
	}
}

// reopen undoes end for the ops that have not begun. The direction must be open.
func (d *direction) reopen() {
	if d.op != nil {
		d.interrupt(d.endError) // finish then removes the deadline
	} else {
		d.setDeadline(time.Time{})
	}
	d.deadline, d.endError = time.Time{}, nil
}

// interrupt cancels the op that is being executed.
func (d *direction) interrupt(cause error) {
	d.cause = cause
	d.setDeadline(aLongTimeAgo)
}

// finish completes the op that was executed.
func (d *direction) finish(err error) {
	if err != nil {
		err = cmp.Or(d.cause, d.endError, portableError(err))
	}
	if d.cause != nil {
		d.cause = nil
		d.setDeadline(d.deadline)
	}
	op := d.op
	d.op = nil
	if err == io.EOF {
		op.EOF, err = true, nil
	}
	complete(op, err)
}

// fail completes the ops that wait.
func (d *direction) fail(err error) {
	for op := d.ops.Pop(); op != nil; op = d.ops.Pop() {
		complete(op, cmp.Or(d.endError, err))
	}
}

// start starts the goroutine of a direction if ops can be executed and none is running.
func (s *portableSocket) start(d *direction) {
	if d.op != nil || d.call == nil || d.ops.Len() == 0 {
		return
	}
	d.op = d.ops.Pop()
	s.goroutines.Go(func() {
		for more := true; more; {
			err := d.call(d.op)
			s.p.mu.Lock()
			if d == &s.writes && d.endError == net.ErrClosed && errors.Is(err, os.ErrDeadlineExceeded) {
				s.writeCut = true
			}
			d.finish(err)
			d.op = d.ops.Pop()
			more = d.op != nil
			s.p.mu.Unlock()
		}
	})
}
