package api

import (
	"runtime"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// closeIfForgotten makes the garbage collector close c once c is unreachable. Libraries rely on that
// in package net. A call in progress keeps c reachable, because it uses c for its error.
//
// In virtual time closeIfForgotten does nothing. Collections are not repeatable, and a cleanup runs
// outside the bubble, where it must not touch the bubble's channels and timers.
func (c *Conn) closeIfForgotten() {
	l := c.s.lib
	if l.sequencer == nil && !hrtimer.IsVirtual(l.timers.Now()) {
		c.cleanup = runtime.AddCleanup(c, forgottenConn.close, forgottenConn{c.s, c.deadlines})
	}
}

// A forgottenConn is what remains of an unreachable Conn.
type forgottenConn struct {
	s         *socket
	deadlines *deadlines
}

// close does not wait, not even for a Linger, because the cleanups of a process share a few goroutines.
func (f forgottenConn) close() {
	f.deadlines.close()
	l := f.s.lib
	if l.isClosed() {
		return // the socket was closed with its LibOS
	}
	l.forgotten.Add(1)
	f.s.startClose()
	l.group.PromoteIfOpen()
}
