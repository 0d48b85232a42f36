package api

import (
	"errors"
	"net"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// This file writes single datagrams. A server may do that from a new goroutine with a small stack, so
// each method reaches the transport through PacketConn.write alone, and builds its errors elsewhere.

// Write sends p as one datagram to the peer of a connected socket.
func (c *PacketConn) Write(p []byte) (int, error) {
	return c.write(p, netip.AddrPort{}, netip.Addr{}, toPeer)
}

// WriteTo sends p as one datagram. The address is a [*net.UDPAddr], a [*net.IPAddr], or has a
// method AddrPort.
func (c *PacketConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	to, err := c.destination(addr)
	if err != nil {
		return 0, err
	}
	return c.write(p, to, netip.Addr{}, toAddress)
}

// WriteToUDP is WriteTo for a *net.UDPAddr.
func (c *PacketConn) WriteToUDP(p []byte, addr *net.UDPAddr) (int, error) {
	return c.write(p, c.udpDestination(addr), netip.Addr{}, toAddress) // WriteTo would move addr to the heap
}

// WriteToUDPAddrPort is WriteTo without allocating the address.
func (c *PacketConn) WriteToUDPAddrPort(p []byte, addr netip.AddrPort) (int, error) {
	return c.write(p, addr, netip.Addr{}, toAddress)
}

// WriteToFrom is WriteToUDPAddrPort that sends from the given local address. It fails with
// EADDRNOTAVAIL if the host does not have that address.
func (c *PacketConn) WriteToFrom(p []byte, to netip.AddrPort, from netip.Addr) (n int, err error) {
	return c.write(p, to, from, asMessage)
}

// destination converts the address of WriteTo.
func (c *PacketConn) destination(addr net.Addr) (netip.AddrPort, error) {
	if udp, ok := addr.(*net.UDPAddr); ok {
		return c.udpDestination(udp), nil
	}
	to, ok := addrPort(addr)
	if !ok {
		return to, opError("write", "", c.network, c.local, addr, verbatim{syscall.EINVAL})
	}
	return to, nil
}

// udpDestination converts the address of WriteToUDP, which may be nil.
func (c *PacketConn) udpDestination(addr *net.UDPAddr) netip.AddrPort {
	to := unmap(addr.AddrPort())
	if addr != nil && len(addr.IP) == 0 { // an empty IP means this host, as in package net
		return unspecified(c.s.net, to.Port(), listening)[0]
	}
	return to
}

// A writeKind tells which addresses the program has passed to a write.
type writeKind uint8

const (
	toPeer    writeKind = iota // none
	toAddress                  // the destination
	asMessage                  // the destination and the source
)

// write is like Conn.Write, but sends a datagram.
func (c *PacketConn) write(p []byte, to netip.AddrPort, from netip.Addr, kind writeKind) (int, error) {
	isValid := kind == toPeer || !c.connected && to.IsValid()
	if c.likeGonet && kind == toAddress {
		to, isValid = netip.AddrPortFrom(to.Addr().WithZone(""), to.Port()), to.IsValid()
	}
	if isValid && c.direct != nil && !c.deadlines.write.expired.Load() && !c.closed.Load() {
		when := direct.Now
		if c.s.lib.direct.IsGathering() {
			when = direct.Soon
		}
		written := c.direct.WriteTo(p, to, from, when)
		if when == direct.Soon {
			c.s.lib.afterDeferredCall()
		}
		if written {
			return len(p), nil
		}
	}
	if kind == asMessage {
		return c.writeMessage(p, to, from)
	}
	return c.writeByOp(p, to, kind)
}

var errMissingAddress = errors.New("missing address")

func (c *PacketConn) writeByOp(p []byte, addr netip.AddrPort, kind writeKind) (int, error) {
	call := "sendto"
	switch {
	case kind == toPeer:
		call = "write"
	case c.connected && !c.likeGonet:
		return 0, opError("write", call, c.network, c.local, netAddr(c.s.net, addr), net.ErrWriteToConnected)
	case !addr.IsValid():
		return 0, opError("write", call, c.network, c.local, nil, errMissingAddress)
	}
	wr := c.s.call(KindWrite)
	defer wr.free()
	wr.buffer(p)
	wr.op.Addr = addr
	err := c.run(&c.deadlines.write, wr)
	if err == nil {
		return wr.op.N, nil
	}
	to := c.peer
	if addr.IsValid() {
		to = netAddr(c.s.net, addr)
	}
	return wr.op.N, opError("write", call, c.network, c.local, to, err)
}

// writeMessage is writeByOp with a source address, which only a batch can carry.
func (c *PacketConn) writeMessage(p []byte, to netip.AddrPort, from netip.Addr) (int, error) {
	m := [1]Message{{Buffers: [][]byte{p}, Addr: to, Local: from}}
	_, err := c.WriteBatch(m[:])
	return m[0].N, err
}
