package gateway

import (
	"errors"
	"net"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// A packetFunc handles a run, whose data it must not keep.
type packetFunc func(run) error

// readPackets calls f with each run, until a read or f fails.
func readPackets(from net.PacketConn, f packetFunc) error {
	switch c := from.(type) { // not by an interface: a type that embeds one of these may have its own ReadFrom
	case *api.PacketConn:
		return readHostPackets(c, func(first run) error { return passQueued(c, first, f) })
	case *net.UDPConn:
		return readMachinePackets(c, f)
	}
	return readAnyPackets(from, f)
}

// readHostPackets calls f with each datagram of a host's socket. It holds no buffer while it waits.
func readHostPackets(c *api.PacketConn, f packetFunc) error {
	for memory := new(api.SGA); ; {
		r, err := friend.Of(c).Receive(direct.Read{}, memory)
		if errors.Is(err, syscall.EMSGSIZE) { // a router has reported a smaller MTU for an earlier datagram
			continue
		}
		if err == nil {
			err = f(runOfOne(r.Data, r.From))
			memory.Free()
		}
		if err != nil {
			return err
		}
	}
}

// readAnyPackets is readPackets for any socket. It holds a buffer while it waits.
func readAnyPackets(c net.PacketConn, f packetFunc) error {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	for {
		n, addr, err := c.ReadFrom(b[:])
		if err != nil {
			return err
		}
		var from netip.AddrPort
		switch a := addr.(type) {
		case nil:
		case *net.UDPAddr:
			from = a.AddrPort()
		default:
			from, _ = netip.ParseAddrPort(a.String())
		}
		if err := f(runOfOne(b[:n], from)); err != nil {
			return err
		}
	}
}
