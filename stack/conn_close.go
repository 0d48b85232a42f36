package stack

import (
	"net"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// The end of a connection. Two options change it:
//
// api.Request.Whole is for a peer that must not take a part of the data for all of it. A write that waits for room has bytes
// that TCP does not have yet. If TCP sent the FIN now, the peer would see an orderly EOF in the middle of that write. So the FIN
// of a shutdown waits until such writes are complete, and a close that interrupts them resets the connection. The reset is sent
// when the peer has acknowledged all bytes that TCP has accepted, because an immediate reset would discard them.
//
// api.Linger above zero (SO_LINGER) makes a close wait. It is complete when the peer has acknowledged everything, including the
// FIN, when the connection has failed, or when the time is over. In the last case the connection continues in the background, as
// on Linux. With Whole, writes that wait for room continue during that time.

// lingering is a close that waits.
type lingering struct {
	op    *api.Op // also in socketTable.lingers; nil: none waits. Meanwhile no other op is executed
	timer *timers.Timer
}

func (c *connection) executeShutdown(op *api.Op) {
	how := op.How
	if op.Whole && how&api.ShutWrite != 0 && c.hasWrites() {
		c.finPending = true
		how &^= api.ShutWrite
	}
	finish(op, c.shutdown(how))
}

func (c *connection) shutdown(how api.Shut) error {
	defer c.s.wake() // a waiting read may have reached EOF
	err := c.stream.Shutdown(how)
	if err == nil {
		c.shut |= how
		c.shutReceive()
	}
	return err
}

// shutReceive makes received data reset a connection that was shut down in both directions. While data is left to read it does
// nothing, and a later read calls it again: only a close should reset a connection for unread data.
func (c *connection) shutReceive() {
	if c.connected && c.shut == api.ShutRead|api.ShutWrite && c.stream.Unread() == 0 {
		c.stream.RefuseData()
	}
}

// endWrites executes the shutdown or the close that waits until all writes are complete.
func (c *connection) endWrites() {
	if c.finPending && c.s.writes.Len() == 0 {
		c.finPending = false
		c.shutdown(api.ShutWrite) // fails if the connection has ended
		for op := c.afterFin.Pop(); op != nil; op = c.afterFin.Pop() {
			op.Err = syscall.EPIPE
			c.completeWrite(op)
		}
	}
	c.checkLinger()
}

func (c *connection) reset(err error) {
	c.endReader()
	c.stream.Reset(err)
}

func (c *connection) executeClose(op *api.Op) {
	s, limit := c.s, time.Duration(c.stream.Linger())
	if op.Whole && limit > 0 && c.isWriting() && c.stream.Unread() == 0 {
		c.endReader()
		s.connects.fail(net.ErrClosed)
		s.reads.fail(net.ErrClosed)
		c.startLinger(op, limit)
		return
	}
	c.unfinished = op.Whole && c.hasWrites() && limit != 0 // with 0 every close resets at once
	s.kind.close()
	if limit <= 0 || !c.isFinUnacked() {
		finish(op, nil)
		return
	}
	c.startLinger(op, limit)
	c.stream.AwaitFinAck()
	c.checkLinger() // with Config.Foreign the FIN may have been acknowledged meanwhile
}

func (c *connection) close() {
	s, e := c.s, c.s.e
	c.binding.Release()
	s.retire()
	if c.unfinished {
		c.stream.SetOption(api.Linger(0)) // so Release sends a reset
		c.resetUnfinished()
	} else {
		c.stream.Release()
	}
	if c.swept = !c.stream.Orphan(); c.connected || c.dialed {
		e.peers.addClosing(s)
	}
}

// serveClosed continues the end of a closed socket.
func (c *connection) serveClosed() {
	c.resetUnfinished()
	c.checkLinger()
}

// resetUnfinished resets an unfinished connection when the peer has acknowledged everything, or has sent data that will not
// be read (RFC 2525, section 2.17).
func (c *connection) resetUnfinished() {
	if c.unfinished && (!c.stream.AwaitAcks() || c.stream.Unread() > 0) {
		c.unfinished = false
		c.stream.Release()
	}
}

// startLinger makes a close wait for at most limit.
func (c *connection) startLinger(op *api.Op, limit time.Duration) {
	e := c.s.e
	e.sockets.lingers.Push(op)
	c.linger = lingering{op, e.clock.AfterFunc(limit, func() { c.endLinger(nil) })}
}

// isFinUnacked reports whether the FIN of a closed connection, and perhaps data before it, is not acknowledged.
func (c *connection) isFinUnacked() bool {
	state := c.state()
	return state == tcp.StateFinWait1 || state == tcp.StateClosing || state == tcp.StateLastAck
}

// checkLinger completes the close that waits if it is due.
func (c *connection) checkLinger() {
	if c.linger.op == nil {
		return
	}
	if !c.s.closed { // the close waits for writes
		if c.isWriting() {
			if c.stream.Unread() > 0 {
				c.endLinger(nil) // unread data makes the close a reset, which discards these writes
			}
			return
		}
		c.s.kind.close()
		c.stream.AwaitFinAck()
	}
	if !c.isFinUnacked() {
		c.endLinger(nil)
	}
}

// endLinger completes the close that waits, with err.
func (c *connection) endLinger(err error) {
	l := c.linger
	c.linger = lingering{}
	l.timer.Stop()
	c.s.e.sockets.lingers.Remove(l.op)
	if !c.s.closed {
		c.unfinished = c.hasWrites()
		c.s.kind.close()
	}
	finish(l.op, err)
}
