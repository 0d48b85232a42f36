package api

import (
	"net"
	"slices"
)

// WriteBuffers writes all of v to a connection, and removes the written buffers from v. With a [*Conn] this is one write,
// so that a header and a body leave in one segment. With any other connection it is v.WriteTo(c), which calls Write for
// each buffer unless c is a connection of package net.
func WriteBuffers(c net.Conn, v *net.Buffers) (int64, error) {
	if c, ok := c.(*Conn); ok {
		return c.writeBuffers(v)
	}
	return v.WriteTo(c)
}

func (c *Conn) writeBuffers(v *net.Buffers) (int64, error) {
	wr := c.s.call(KindWrite)
	defer wr.free()
	wr.op.Bufs = slices.Clone(*v) // a transport must not change op.Bufs, but v belongs to the caller
	err := c.run(&c.writeDeadline, wr)
	removeWritten(v, wr.op.N)
	return int64(wr.op.N), c.fail("write", "write", err)
}

func removeWritten(v *net.Buffers, n int) {
	for len(*v) > 0 && n >= len((*v)[0]) {
		n -= len((*v)[0])
		(*v)[0] = nil
		*v = (*v)[1:]
	}
	if n > 0 {
		(*v)[0] = (*v)[0][n:]
	}
}
