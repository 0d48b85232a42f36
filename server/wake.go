package server

import (
	"cmp"
	"net"

	"github.com/ringtail-net/ringtail/internal/contract/served"
)

// Wake asks for a call of [Server.OnWake], in which the service can write or close without a
// request. Any goroutine may call Wake at any time, even with a lock that OnWake needs. It does not
// block or allocate. Several wakes may share one call of OnWake, which begins after the last of
// them. Once the connection ends, Wake does nothing.
//
// time.AfterFunc(d, c.Wake) is a timer for a heartbeat or a deadline. Wake panics if OnWake is nil.
func (c *Conn) Wake() {
	if c.loop.service.onWake == nil {
		panic("server: Wake needs Server.OnWake")
	}
	if !c.ignoresWake.Swap(true) {
		c.loop.mailbox.postWake(c)
	}
}

// Abort resets the connection, and discards the bytes that the client has not received. It is for a
// client that does not read, because OnWake and an orderly close would wait for that client.
//
// Any goroutine may call Abort at any time, and it does not block. The loop closes the connection
// as soon as it gets to it, ends the context of Conn.Go, and passes cause to OnClose. A nil cause
// becomes [net.ErrClosed]. Only the first call has an effect, and only on an open connection.
func (c *Conn) Abort(cause error) {
	if !c.ignoresAbort.Swap(true) {
		c.loop.mailbox.post(func() { c.abort(served.Service, cmp.Or(cause, net.ErrClosed)) })
	}
}

// callOnWake may be called once admitCall has allowed it.
func (c *Conn) callOnWake(isLast bool) {
	if !isLast { // the last call may come while the connection is in the mailbox
		c.isWoken = false
		c.ignoresWake.Swap(false) // unlike Store, it sees what the ignored callers have written
	}
	c.wakeGoesFirst = false
	c.call(func(c *Conn, _ []byte) (int, error) { return 0, c.loop.service.onWake(c, isLast) }, nil)
	c.wasShort = c.out.len() <= shortBytes && c.job == nil
}

// endNormally ends a connection after the client's EOF or at a stop. The last call of OnWake may
// have to wait, and a later advance then calls endNormally again.
func (c *Conn) endNormally(reason served.Reason) {
	if c.state == serving && c.loop.service.onWake != nil {
		if !c.admitCall() {
			return
		}
		c.callOnWake(true)
	}
	c.end(reason, nil)
}
