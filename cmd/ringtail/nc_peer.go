package main

import (
	"net"
	"sync/atomic"
)

// A peerConn is a datagram socket whose peer is the sender of the first datagram.
// Datagrams of other senders are dropped, unless follow makes each sender the peer.
type peerConn struct {
	net.PacketConn
	peer   atomic.Value // a net.Addr
	follow bool
	first  []byte // the first datagram, until it is read
}

// acceptPeer waits for a first datagram.
func acceptPeer(pc net.PacketConn, follow bool) (*peerConn, error) {
	b := make([]byte, 64<<10)
	n, from, err := pc.ReadFrom(b)
	if err != nil {
		return nil, err
	}
	c := &peerConn{PacketConn: pc, follow: follow, first: b[:n]}
	c.peer.Store(from)
	return c, nil
}

func (c *peerConn) Read(b []byte) (int, error) {
	if c.first != nil {
		n := copy(b, c.first)
		c.first = nil
		return n, nil
	}
	for {
		n, from, err := c.ReadFrom(b)
		if err == nil && c.follow {
			c.peer.Store(from)
		}
		if err != nil || from.String() == c.RemoteAddr().String() {
			return n, err
		}
	}
}

func (c *peerConn) Write(b []byte) (int, error) { return c.WriteTo(b, c.RemoteAddr()) }
func (c *peerConn) RemoteAddr() net.Addr        { return c.peer.Load().(net.Addr) }
