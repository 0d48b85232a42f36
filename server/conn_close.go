package server

import (
	"errors"
	"io"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/served"
)

const (
	// lingerTime is how long a close waits for the client's close. Bytes that arrive after the
	// close cause a reset, which may destroy the last response (RFC 9112, section 9.6).
	lingerTime = 5 * time.Second

	// stopLingerTime is shorter, because a single idle client would delay the stop that long.
	stopLingerTime = 2 * time.Second
)

// linger returns how long the close waits for the client's close.
func (c *Conn) linger() time.Duration {
	switch {
	case c.hasEOF || c.reason == served.Idle:
		return 0
	case c.loop.isStopping:
		return stopLingerTime
	}
	return lingerTime
}

// closeWhenSent advances an ending connection without a job.
//
// With direct calls, the FIN travels with the last response, and the connection discards bytes
// until the client closes. The close then need not wait, which lets the host reuse the socket. If
// the client is slow to close, checkStall leaves it to a graceful close, which has a timeout.
func (c *Conn) closeWhenSent() {
	c.loop.memory.release(&c.in)
	if linger := c.linger(); c.stream == nil || linger != lingerTime {
		if !c.isPushing {
			c.close(linger)
		}
		return
	}
	if !c.isShut && (!c.isPushing || c.hasRequestedLastPush()) {
		c.isShut = true
		c.loop.lingering++
		c.request(callShut)
	}
	if c.isShut && !c.isPopping {
		c.pop()
	}
}

func (c *Conn) hasRequestedLastPush() bool {
	return c.calls&callPush != 0 && c.out.later == nil && (c.tls == nil || c.tls.hasSentEOF)
}

// end closes the connection once its responses have been sent. The first error decides what OnClose
// and the counters report.
func (c *Conn) end(reason served.Reason, cause error) {
	if c.state >= closing {
		return
	}
	if cause == io.EOF {
		cause = nil
	}
	if c.state < ending || c.err == nil && cause != nil {
		c.reason, c.err = reason, cause
	}
	c.state = ending
}

// endByService is end for the result of a function of the service.
func (c *Conn) endByService(cause error) {
	if errors.Is(cause, errPanic) {
		c.end(served.Panic, cause)
	} else {
		c.end(served.Service, cause)
	}
}

// abort closes the connection now. Unlike advance, it may be called for another connection than the
// one that the loop is handling.
func (c *Conn) abort(reason served.Reason, cause error) {
	if c.state >= closing {
		return
	}
	c.end(reason, cause)
	if c.isPushing || reason == served.Service {
		// Without a reset, TCP would keep its buffer for a client that does not read.
		_ = c.loop.lib.SetOption(c.qd, api.Linger(0)) // fails only if the connection has failed
	}
	c.close(0)
	if c.job != nil {
		c.job.interrupt(c.failure())
	}
}

func (c *Conn) close(timeout time.Duration) {
	c.state = closing
	c.stream = nil // the host may reuse it
	if c.isShut {
		c.loop.lingering--
	}
	c.loop.submit(api.OpClose, c.qd, timeout)
	c.abandonMemory()
	c.leaveHandshakes()
}

func (c *Conn) closeDone() {
	c.state = closed
	if c.job == nil {
		c.finish()
	}
}

// finish forgets a connection that is closed and has no job.
func (c *Conn) finish() {
	l := c.loop
	l.remove(c)
	c.ignoresWake.Store(true)
	c.ignoresAbort.Store(true)
	if c.listener.tls == nil || c.tls != nil && c.tls.isEstablished {
		l.counters.Closes[c.reason].Add(1)
		l.service.log.closed(c.remote, c.reason, c.err)
	} else if c.err != nil {
		l.counters.FailedHandshakes.Add(1)
		l.service.log.handshakeFailed(c.remote, c.err)
	}
	if c.wasOpened {
		c.callOnClose()
	}
	c.State, c.tls = nil, nil // old completions and submissions still refer to c
}
