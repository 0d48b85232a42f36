package stack

import (
	"cmp"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// ackedWrites are the writes of a connection that are complete when the peer has acknowledged them: api.Acked.
type ackedWrites struct {
	accepted int64 // bytes that the stream has accepted
	// waiting are the writes whose bytes are accepted. Each completes when the first op.Mark bytes of the stream are acknowledged.
	waiting api.OpList
}

func (c *connection) setCompletion(o api.PushCompletion) error {
	switch state := c.state(); {
	case !c.s.e.mode.acked:
		return syscall.ENOPROTOOPT
	case o > api.Acked:
		return syscall.EINVAL
	case state != tcp.StateInitial && state != tcp.StateBound:
		return syscall.EISCONN
	case o == api.Accepted:
		c.ackedWrites = nil
	default:
		c.ackedWrites = new(ackedWrites)
	}
	return nil
}

// completeWrite completes a write whose bytes are accepted, or lets it wait for their ACK. A failed write waits for the writes
// before it too, because pushes complete in order.
func (c *connection) completeWrite(op *api.Op) {
	c.idleAfter(draining.IdleAfterWrite)
	if c.ackedWrites == nil {
		op.Complete()
		return
	}
	op.Mark = c.ackedWrites.accepted
	c.ackedWrites.waiting.Push(op)
	c.completeAcked()
}

// completeAcked completes the writes whose bytes are acknowledged, and all writes if the connection has failed.
func (c *connection) completeAcked() {
	l := c.ackedWrites
	if l == nil || l.waiting.Len() == 0 {
		return
	}
	for acked := c.stream.Acked(); l.waiting.Len() > 0 && l.waiting.Front().Mark <= acked; {
		l.waiting.Pop().Complete()
	}
	if l.waiting.Len() > 0 && c.state() == tcp.StateError {
		_, err := c.stream.WriteFrom(opbuf.Source{}) // returns why the connection has failed
		if err == nil || err == syscall.EPIPE {
			err = syscall.ECONNRESET
		}
		l.fail(err)
	}
}

// fail completes the waiting writes with err. Writes that have failed already keep their error. l may be nil.
func (l *ackedWrites) fail(err error) {
	for l != nil && l.waiting.Len() > 0 {
		op := l.waiting.Pop()
		finish(op, cmp.Or(op.Err, err))
	}
}

// remove removes a cancelled write, and reports whether it was waiting. l may be nil.
func (l *ackedWrites) remove(op *api.Op) bool { return l != nil && l.waiting.Remove(op) }
