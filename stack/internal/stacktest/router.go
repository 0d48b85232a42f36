package stacktest

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
)

// A Router is a fake IPv6 router.
type Router struct {
	MAC      hal.MAC
	IP       netip.Addr
	Options  []byte // the options of the router's advertisements
	Lifetime uint16 // as a default router, in seconds
	Flags    byte   // the flags of the advertisements, which include the preference
	IsHost   bool   // the router's neighbor advertisements have no router flag
	Off      bool   // the router does not respond

	// Used reports whether another host has an address. That host then replies to probes.
	Used func(netip.Addr) bool

	Asked int // the number of router solicitations that the router has responded to

	link Link
}

// NewRouter attaches a router with the addresses RouterMAC and RouterIP.
func NewRouter(link Link, options ...[]byte) *Router {
	r := &Router{
		MAC:      RouterMAC,
		IP:       RouterIP,
		Options:  slices.Concat(options...),
		Lifetime: 1800,
		Used:     func(netip.Addr) bool { return false },
		link:     link,
	}
	link.Attach(r.receive)
	return r
}

func (r *Router) receive(p []byte) {
	if p[12] != 0x86 || p[13] != 0xdd || p[20] != 58 {
		return
	}
	body := p[54:]
	if r.Off {
		return
	}
	switch body[0] {
	case 133:
		r.Asked++
		r.Advertise()
	case 135:
		target := netip.AddrFrom16([16]byte(body[8:24]))
		check := netip.AddrFrom16([16]byte(p[22:38])).IsUnspecified()
		switch {
		case check && r.Used(target):
			r.link.Send(r.neighbor(hal.MAC{2, 0, 0, 0, 0, 0xee}, target, AllNodes))
		case target == r.IP && (p[0] == 0x33 || hal.MAC(p[:6]) == r.MAC):
			r.link.Send(r.neighbor(r.MAC, target, netip.AddrFrom16([16]byte(p[22:38]))))
		}
	}
}

// neighbor returns a neighbor advertisement of target with the link address mac.
func (r *Router) neighbor(mac hal.MAC, target, to netip.Addr) []byte {
	body := append([]byte{136, 0, 0, 0, 0x60, 0, 0, 0}, target.AsSlice()...)
	body = append(append(body, 2, 1), mac[:]...)
	if target == r.IP && !r.IsHost {
		body[4] |= 0x80
	}
	station := r.link.HostMAC
	if to.IsMulticast() {
		station = hal.MAC{0x33, 0x33, 0, 0, 0, 1}
	}
	return Ether(station, mac, 0x86dd, ICMP6(target, to, body))
}

// Advertise sends a router advertisement.
func (r *Router) Advertise() { r.link.Send(Advertisement(r.MAC, r.IP, r.Lifetime, r.Flags, r.Options)) }

// Advertisement returns a frame with a router advertisement. life is in seconds.
func Advertisement(mac hal.MAC, from netip.Addr, life uint16, flags byte, options []byte) []byte {
	body := []byte{134, 0, 0, 0, 64, flags, byte(life >> 8), byte(life), 0, 0, 0, 0, 0, 0, 0, 0}
	body = append(append(body, 1, 1), mac[:]...)
	body = append(body, options...)
	return Ether(hal.MAC{0x33, 0x33, 0, 0, 0, 1}, mac, 0x86dd, ICMP6(from, AllNodes, body))
}
