package netwatch

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// This file parses the messages of rtnetlink(7) about addresses, neighbors and routes. A function
// returns false for an entry that never matters to a host.

// A kernelAddr is a usable address of an interface.
type kernelAddr struct {
	index      int
	prefix     netip.Prefix
	deprecated bool
}

// parseAddr parses a struct ifaddrmsg with its attributes.
func parseAddr(m []byte) (kernelAddr, bool) {
	bits, flags := int(m[1]), m[2]
	var local, peer netip.Addr
	for kind, value := range attributes(m[unix.SizeofIfAddrmsg:]) {
		switch kind {
		case unix.IFA_LOCAL:
			local = addrOf(value)
		case unix.IFA_ADDRESS:
			peer = addrOf(value)
		}
	}
	if !local.IsValid() {
		local = peer
	}
	if local != peer {
		bits = local.BitLen() // the length belongs to the peer of a point-to-point address
	}
	addr := kernelAddr{
		index:      int(uint32Of(m[4:])),
		prefix:     netip.PrefixFrom(local, bits),
		deprecated: flags&unix.IFA_F_DEPRECATED != 0,
	}
	// An optimistic address is tentative too, but the kernel uses it already (RFC 4429).
	isTentative := flags&unix.IFA_F_TENTATIVE != 0 && flags&unix.IFA_F_OPTIMISTIC == 0
	return addr, isUnicast(local) && !isTentative && flags&unix.IFA_F_DADFAILED == 0
}

func isUnicast(a netip.Addr) bool { return a.IsGlobalUnicast() || a.IsLinkLocalUnicast() }

// A kernelNeighbor is an entry of the neighbor table.
type kernelNeighbor struct {
	sharedaddr.Neighbor
	index     int
	state     uint16 // such as NUD_STALE
	permanent bool   // the entry is permanent, and has a unicast MAC address
}

// parseNeighbor parses a struct ndmsg with its attributes.
func parseNeighbor(m []byte) (kernelNeighbor, bool) {
	n := kernelNeighbor{index: int(uint32Of(m[4:])), state: native.Uint16(m[8:])}
	for kind, value := range attributes(m[unix.SizeofNdMsg:]) {
		switch {
		case kind == unix.NDA_DST:
			n.Addr = addrOf(value)
		case kind == unix.NDA_LLADDR && len(value) == len(n.MAC):
			n.MAC = hal.MAC(value)
			n.permanent = n.state&unix.NUD_PERMANENT != 0 && !n.MAC.IsMulticast()
		}
	}
	isIP := m[0] == unix.AF_INET || m[0] == unix.AF_INET6 // the entries of bridges have the same message type
	return n, isIP && isUnicast(n.Addr)
}

// A route is an entry of a table, or the result of a lookup.
type route struct {
	kind         uint8 // such as RTN_UNICAST
	index        int   // the outgoing interface
	table        uint32
	to           netip.Prefix
	via, src     netip.Addr
	mtu, advMSS  int  // in bytes, or zero
	encapsulated bool // the route is a lightweight tunnel
}

// parseRoute parses a struct rtmsg with its attributes.
func parseRoute(m []byte) route {
	r := route{table: uint32(m[4]), kind: m[7]}
	for kind, value := range attributes(m[unix.SizeofRtMsg:]) {
		switch kind {
		case unix.RTA_DST:
			r.to = netip.PrefixFrom(addrOf(value), int(m[1]))
		case unix.RTA_TABLE: // the header has no room for numbers above 255
			r.table = uint32Of(value)
		case unix.RTA_OIF:
			r.index = int(uint32Of(value))
		case unix.RTA_GATEWAY:
			r.via = addrOf(value)
		case unix.RTA_VIA: // an address family in 16 bits, and a gateway of that family
			r.via = addrOf(value[min(2, len(value)):])
		case unix.RTA_PREFSRC:
			r.src = addrOf(value)
		case unix.RTA_METRICS:
			r.mtu = int(uint32Of(attribute(value, unix.RTAX_MTU)))
			r.advMSS = int(uint32Of(attribute(value, unix.RTAX_ADVMSS)))
		case unix.RTA_ENCAP:
			r.encapsulated = true
		}
	}
	return r
}

// isLocalOn reports whether the route gives addresses to the interface with an index.
func (r route) isLocalOn(index int) bool {
	return r.kind == unix.RTN_LOCAL && r.table == unix.RT_TABLE_LOCAL && r.index == index
}
