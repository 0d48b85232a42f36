package netwatch

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// This file parses the messages of rtnetlink(7) about addresses, neighbours, routes and nexthop
// objects. Each function returns false for an entry that never matters to a host.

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

// A kernelNeighbour is an entry of the neighbour table.
type kernelNeighbour struct {
	sharedaddr.Neighbour
	index     int
	state     uint16 // such as NUD_STALE
	permanent bool   // the entry is permanent, and has a unicast MAC address
}

// parseNeighbour parses a struct ndmsg with its attributes.
func parseNeighbour(m []byte) (kernelNeighbour, bool) {
	n := kernelNeighbour{index: int(uint32Of(m[4:])), state: native.Uint16(m[8:])}
	for kind, value := range attributes(m[unix.SizeofNdMsg:]) {
		switch {
		case kind == unix.NDA_DST:
			n.Addr = addrOf(value)
		case kind == unix.NDA_LLADDR && len(value) == len(n.MAC):
			n.MAC = hal.MAC(value)
			n.permanent = n.state&unix.NUD_PERMANENT != 0 && !n.MAC.IsMulticast()
		}
	}
	_, isIP := unspecifiedOf(m[0]) // the entries of bridges have the same message type
	return n, isIP && isUnicast(n.Addr)
}

// A hop is one next hop of a route.
type hop struct {
	index        int // the outgoing interface
	via          netip.Addr
	dead         bool
	encapsulated bool // the hop is a lightweight tunnel
}

// parseAttribute records an attribute of a route if it describes the next hop.
func (h *hop) parseAttribute(kind uint16, value []byte) {
	switch kind {
	case unix.RTA_OIF:
		h.index = int(uint32Of(value))
	case unix.RTA_GATEWAY:
		h.via = addrOf(value)
	case unix.RTA_VIA: // an address family in 16 bits, and a gateway of that family
		h.via = addrOf(value[min(2, len(value)):])
	case unix.RTA_ENCAP:
		h.encapsulated = true
	}
}

// A kernelRoute is a route of any table.
type kernelRoute struct {
	table    uint32
	kind     uint8 // such as RTN_UNICAST
	to, from netip.Prefix
	src      netip.Addr
	metric   uint32
	rank     int // the preference of an IPv6 router: -1 for high, 0 for medium and 1 for low
	mtu      int
	hops     []hop
	nexthop  uint32 // the ID of the nexthop object that replaces hops, or zero
}

// rtaNexthopID is RTA_NH_ID, which package unix lacks.
const rtaNexthopID = 30

// parseRoute parses a struct rtmsg with its attributes.
func parseRoute(m []byte) (kernelRoute, bool) {
	unspecified, isIP := unspecifiedOf(m[0])
	tos, flags := m[3], uint32Of(m[8:])
	if !isIP || tos != 0 || flags&unix.RTM_F_CLONED != 0 {
		return kernelRoute{}, false
	}
	r := kernelRoute{table: uint32(m[4]), kind: m[7]}
	to, from := unspecified, unspecified
	only := hop{dead: flags&unix.RTNH_F_DEAD != 0}
	for kind, value := range attributes(m[unix.SizeofRtMsg:]) {
		switch kind {
		case unix.RTA_DST:
			to = addrOf(value)
		case unix.RTA_SRC:
			from = addrOf(value)
		case unix.RTA_TABLE:
			r.table = uint32Of(value)
		case unix.RTA_PREFSRC:
			r.src = addrOf(value)
		case unix.RTA_PRIORITY:
			r.metric = uint32Of(value)
		case unix.RTA_PREF:
			r.rank = rankOf(value)
		case unix.RTA_METRICS:
			r.mtu = mtuOf(value)
		case unix.RTA_MULTIPATH:
			r.hops = parseHops(value)
		case rtaNexthopID:
			r.nexthop = uint32Of(value)
		default:
			only.parseAttribute(kind, value)
		}
	}
	if r.hops == nil {
		r.hops = []hop{only}
	}
	r.to = netip.PrefixFrom(to, int(m[1])).Masked()
	r.from = netip.PrefixFrom(from, int(m[2]))
	return r, r.to.IsValid() && !to.IsMulticast() && !to.Is4In6()
}

// rankOf converts a router's preference, which is a signed number of two bits (RFC 4191, section
// 2.1).
func rankOf(preference []byte) int {
	if len(preference) == 0 {
		return 0
	}
	return -int(int8(preference[0]<<6) >> 6)
}

// mtuOf returns the MTU among the metrics of a route, or zero.
func mtuOf(metrics []byte) int {
	for kind, value := range attributes(metrics) {
		if kind == unix.RTAX_MTU {
			return int(uint32Of(value))
		}
	}
	return 0
}

// parseHops parses the hops of an ECMP route, each a struct rtnexthop with its attributes.
func parseHops(b []byte) (hops []hop) {
	for record := range records(b, unix.SizeofRtNexthop) {
		h := hop{index: int(uint32Of(record[4:])), dead: record[2]&unix.RTNH_F_DEAD != 0}
		for kind, value := range attributes(record[unix.SizeofRtNexthop:]) {
			h.parseAttribute(kind, value)
		}
		hops = append(hops, h)
	}
	return hops
}

// A nexthop is a nexthop object (ip-nexthop(8)): either a hop, or a group of other objects.
type nexthop struct {
	id      uint32
	hop     hop
	members []uint32
}

// The sizes of struct nhmsg and struct nexthop_grp.
const (
	sizeofNhmsg      = 8
	sizeofNexthopGrp = 8
)

// parseNexthop parses a struct nhmsg with its attributes.
func parseNexthop(m []byte) (nexthop, bool) {
	n := nexthop{hop: hop{dead: uint32Of(m[4:])&unix.RTNH_F_DEAD != 0}}
	for kind, value := range attributes(m[sizeofNhmsg:]) {
		switch kind {
		case unix.NHA_ID:
			n.id = uint32Of(value)
		case unix.NHA_OIF:
			n.hop.index = int(uint32Of(value))
		case unix.NHA_GATEWAY:
			n.hop.via = addrOf(value)
		case unix.NHA_ENCAP:
			n.hop.encapsulated = true
		case unix.NHA_GROUP:
			for at := 0; at < len(value); at += sizeofNexthopGrp {
				n.members = append(n.members, uint32Of(value[at:]))
			}
		}
	}
	return n, n.id != 0
}
