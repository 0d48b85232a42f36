package server

import (
	"cmp"
	"net"

	"github.com/ringtail-net/ringtail/internal/contract/served"
)

// Wake asks for a call of [Server.OnWake], in which the service can write or close without a
// request. Any goroutine may call Wake at any time, even with a lock that OnWake needs. It does not
// block or allocate. Several wakes may share one call of OnWake, which begins after the last of
// them. Wake does nothing after an error or the last call of OnWake. It panics if OnWake is nil.
//
// time.AfterFunc(d, c.Wake) is a timer, which OnClose should stop. A deadline that must also hold
// for a client that does not read calls [Conn.Abort] instead.
func (c *Conn) Wake() {
	if c.loop.service.onWake == nil {
		panic("server: Wake needs Server.OnWake")
	}
	if !c.ignoresWake.Swap(true) {
		c.loop.mailbox.postWake(c)
	}
}

// Abort resets the connection, and discards the bytes that the client has not received. It is for a
// client that does not read, because OnWake and an orderly close would wait for that client. It is
// also for a response that cannot be completed, because an error of the service is followed by EOF.
//
// Any goroutine may call Abort at any time, even with a lock that OnClose needs, and it does not
// block. The loop then closes the connection and ends the context of Conn.Go, unless the connection
// has ended already. OnClose gets cause as if Handler had returned it, or [net.ErrClosed] if cause
// is nil.
func (c *Conn) Abort(cause error) {
	if !c.ignoresAbort.Swap(true) {
		c.loop.mailbox.post(func() { c.abort(served.Service, cmp.Or(cause, net.ErrClosed)) })
	}
}

// expectWake follows a request that Handler has consumed without a response. A goroutine of the
// service will probably respond, so the loop yields to it. But the messages of some clients never
// get a response, and a yield after each would slow them. So the loop yields only once for a
// connection until that connection is woken.
func (c *Conn) expectWake() {
	if !c.dispatch.expectsWake {
		c.dispatch.expectsWake = true
		c.loop.rounds.noteWoken(c.phase)
	}
}

// callOnWake may be called once admitCall has allowed it.
func (c *Conn) callOnWake(isLast bool) {
	if !isLast { // the last call may come while the connection is in the mailbox
		c.dispatch.isWoken = false
		c.ignoresWake.Swap(false) // unlike Store, it sees what the ignored callers have written
	}
	c.dispatch.wakeGoesFirst = false
	c.dispatch.expectsWake = false
	c.call(func(c *Conn, _ []byte) (int, error) { return 0, c.loop.service.onWake(c, isLast) }, nil)
	c.grant.wasShort = c.out.isAtMost(shortBytes) && c.job == nil
}

// endNormally ends a connection after the client's EOF or at a stop. The last call of OnWake may
// have to wait, and a later advance then calls endNormally again.
func (c *Conn) endNormally() {
	if c.phase == serving && c.loop.service.onWake != nil {
		if !c.admitCall() {
			return
		}
		c.callOnWake(true)
	}
	if c.loop.isStopping {
		c.end(served.Stop, nil)
	} else {
		c.end(served.Client, nil)
	}
}
