package services

import (
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A queueConn is one connection of the queue API. It counts bytes, and its protocol decides
// what is sent.
type queueConn struct {
	f       *queueServer
	qd      api.QD
	peer    netip.AddrPort
	counter *counter
	moved   time.Time // time of the last completion, or of the accept
	protocol
}

// A protocol reacts to the events of a connection. As a rule each method submits one op, a pop
// or a push. It owns the SGA that it gets. An error closes the connection; errDone closes it
// without a reset.
type protocol interface {
	begin(c *queueConn) error
	popped(c *queueConn, data api.SGA) error
	ended(c *queueConn) error // the client has ended its direction
	pushed(c *queueConn, data api.SGA) error
}

func (c *queueConn) completed(done api.Completion) error {
	c.moved = c.f.now()
	if done.Op == api.OpPop {
		c.counter.rx(done.N)
	} else {
		c.counter.tx(done.N)
	}
	switch {
	case done.Err != nil:
		done.SGA.Free()
		return done.Err
	case done.Op == api.OpPush:
		return c.pushed(c, done.SGA)
	case done.EOF:
		return c.ended(c)
	}
	return c.popped(c, done.SGA)
}

func (c *queueConn) idleSince() time.Time { return c.moved }

func (c *queueConn) end(err error) {
	c.counter.closed(err != errDone)
	if err != errDone {
		c.f.log.Debug("connection failed", "peer", c.peer, "err", err)
	}
}

func (c *queueConn) pop() error { return c.f.submit(c.f.lib.Pop(c.qd)) }

// push sends data, which belongs to the op until pushed is called.
func (c *queueConn) push(data api.SGA) error {
	err := c.f.submit(c.f.lib.Push(c.qd, data))
	if err != nil {
		data.Free()
	}
	return err
}

// echo sends everything back until the client has ended its direction.
type echo struct{}

func (echo) begin(c *queueConn) error                { return c.pop() }
func (echo) popped(c *queueConn, data api.SGA) error { return c.push(data) }
func (echo) ended(*queueConn) error                  { return errDone }
func (echo) pushed(c *queueConn, data api.SGA) error { data.Free(); return c.pop() }

type discard struct{}

func (discard) begin(c *queueConn) error                { return c.pop() }
func (discard) popped(c *queueConn, data api.SGA) error { data.Free(); return c.pop() }
func (discard) ended(*queueConn) error                  { return errDone }
func (discard) pushed(*queueConn, api.SGA) error        { return nil }

// chargen sends characters until the client closes the connection, and discards what it
// receives. Its bytes are in shared, read-only memory.
type chargen struct{ offset int64 }

func (g *chargen) begin(c *queueConn) error {
	if err := c.pop(); err != nil {
		return err
	}
	return g.pushed(c, api.SGA{})
}

func (g *chargen) popped(c *queueConn, data api.SGA) error { data.Free(); return c.pop() }
func (g *chargen) ended(*queueConn) error                  { return nil }

func (g *chargen) pushed(c *queueConn, _ api.SGA) error {
	data := chargenPattern.at(g.offset, chunk)
	g.offset += int64(len(data))
	return c.push(api.SGAOf(data))
}
