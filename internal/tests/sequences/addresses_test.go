package sequences

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
)

// A family has the numbers and addresses of one IP version. The addresses exist only in memory.
type family struct {
	etherType                    int
	icmp, echoRequest, echoReply byte
	unreachable                  byte    // an ICMP type
	tooBig                       [2]byte // an ICMP type and code
	gso                          hal.GSO
	pings                        string // the network of ICMP sockets

	host     netip.Addr // on the first link
	router   netip.Addr // the host's gateway, and the usual sender
	client   netip.Addr // a neighbor that sends nothing but the final requests
	behind   netip.Addr // a neighbor on the second link
	remote   netip.Addr // on neither link
	group    netip.Addr // joined by the program
	allNodes netip.Addr
	special  []netip.Addr // odd as a source, as a destination, or as both
}

var (
	hostMAC, peerMAC = hal.MAC{2, 0, 0, 0, 0, 2}, hal.MAC{2, 0, 0, 0, 0, 1}

	broadcast  = addr("255.255.255.255")
	linkLocal  = addr("fe80::1") // the router's
	allRouters = addr("ff02::2")

	v4 = &family{
		etherType: 0x0800, icmp: icmp4, echoRequest: 8, echoReply: 0, unreachable: 3, tooBig: [2]byte{3, 4},
		gso: hal.GSOTCP4, pings: "icmp4",
		host: addr("10.0.0.2"), router: addr("10.0.0.1"), client: addr("10.0.0.200"), behind: addr("10.1.0.1"),
		remote: addr("198.18.0.1"), group: addr("239.1.1.1"), allNodes: addr("224.0.0.1"),
		special: addrs("0.0.0.0", "127.0.0.1", "10.0.0.2", "10.1.0.2", "10.0.0.3", "169.254.0.1",
			"10.0.255.255", "10.1.255.255", "255.255.255.255", "224.0.0.1", "224.0.0.2", "239.1.1.1"),
	}
	v6 = &family{
		etherType: 0x86dd, icmp: icmp6, echoRequest: 128, echoReply: 129, unreachable: 1, tooBig: [2]byte{2, 0},
		gso: hal.GSOTCP6, pings: "icmp6",
		host: addr("fd00::2"), router: addr("fd00::1"), client: addr("fd00::c8"), behind: addr("fd01::1"),
		remote: addr("2001:db8::1"), group: addr("ff05::7"), allNodes: addr("ff02::1"),
		special: addrs("::", "::1", "fd00::2", "fd01::2", "fd00::3", "fe80::1", "fe80::3", "::ffff:10.0.0.1",
			"ff00::", "ff01::1", "ff02::1", "ff02::2", "ff02::1:ff00:2", "ff05::7"),
	}
	families = []*family{v4, v6}
)

func familyOf(a netip.Addr) *family {
	if a.Is4() {
		return v4
	}
	return v6
}

func addr(s string) netip.Addr { return netip.MustParseAddr(s) }

func addrs(texts ...string) (list []netip.Addr) {
	for _, s := range texts {
		list = append(list, addr(s))
	}
	return list
}

// nth returns one of 65,000 addresses near a. None of them has a name in a family.
func nth(a netip.Addr, n int) netip.Addr {
	b := a.AsSlice()
	be.PutUint16(b[len(b)-2:], uint16(256+n%65000))
	a, _ = netip.AddrFromSlice(b)
	return a
}

// solicitedNode returns the group that receives the neighbor solicitations for a.
func solicitedNode(a netip.Addr) netip.Addr {
	b := a.As16()
	return netip.AddrFrom16([16]byte{0xff, 2, 11: 1, 0xff, b[13], b[14], b[15]})
}

// macFor returns the MAC address at which the host receives the packets for an IP address.
func macFor(a netip.Addr) hal.MAC {
	b := a.As16()
	switch {
	case a.Is6() && a.IsMulticast():
		return hal.MAC{0x33, 0x33, b[12], b[13], b[14], b[15]}
	case a.IsMulticast():
		return hal.MAC{1, 0, 0x5e, b[13] & 0x7f, b[14], b[15]}
	case a.Is4() && b[14] == 255 && b[15] == 255:
		return hal.Broadcast
	}
	return hostMAC
}
