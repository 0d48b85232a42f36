package sequences

import "github.com/ringtail-net/ringtail/hal"

// The router alert options, which IGMP and MLD require.
var (
	routerAlert4 = []byte{148, 4, 0, 0}
	routerAlert6 = []extension{{hopByHop, []byte{0, 5, 2, 0, 0, 1, 0}}}
)

func (d *dice) mac() []byte {
	return mostly(d, peerMAC[:], hostMAC[:], hal.Broadcast[:], zeros(6))
}

// ipOptions returns the options of an IPv4 header (RFC 791).
func (d *dice) ipOptions() []byte {
	const end, nop, recordRoute, timestamp, looseRoute, strictRoute, unknown = 0, 1, 7, 68, 131, 137, 30
	b := d.several(3, func() []byte {
		if d.oneIn(3) {
			return pick(d, []byte{nop}, []byte{end}, routerAlert4, routerAlert4, join(routerAlert4[:1], d.junk(3)))
		}
		kind := pick[byte](d, recordRoute, recordRoute, timestamp, timestamp, timestamp, looseRoute, strictRoute, unknown)
		fixed := byte(3)
		if kind == timestamp {
			fixed = 4
		}
		n := mostly(d, fixed+4*pick[byte](d, 2, 1, 4, 9), 2, 3, 4, 5, 40)
		pointer := mostly(d, pick(d, fixed+1, fixed+1, n+1, n-3), n, d.edge())
		flags := pick[byte](d, 0, 1, 3, 2, 0xf0, 0xf1, 0xf3)
		return join([]byte{kind, mostly(d, n, d.edge()), pointer, flags}, v4.host.AsSlice(), zeros(40))[:n]
	})
	return pad(b[:min(len(b), 40)], 0, 4)
}

// extension returns an IPv6 extension header (RFC 8200, section 4).
func (d *dice) extension() extension {
	kind := pick[byte](d, destOptions, destOptions, destOptions, hopByHop, hopByHop, routing, fragment, auth, 253)
	var b []byte
	switch kind {
	case fragment:
		return extension{kind, join(zeros(1), u16(mostly(d, 0, 1, 8, 9, 0xfff8)), u32(uint32(d.intN(3))))}
	case routing:
		b = join([]byte{pick[byte](d, 0, 2, 4), mostly[byte](d, 0, 1, 255)}, zeros(pick(d, 4, 20)))
	default:
		b = d.several(3, func() []byte {
			const padding, alert, jumbo = 1, 5, 0xc2 // the others are unknown, with each of the four actions
			n := mostly(d, 2, 0, 1, 4, 255)
			return join([]byte{mostly(d, pick[byte](d, padding, alert, 0x1e), 0x5e, 0x9e, 0xde, jumbo), byte(n)}, zeros(mostly(d, n, 0)))
		})
		b = join(b, zeros(mostly(d, 0, 200, 1190, 1240, 1400, 2046)))
	}
	b = pad(b[:min(len(b), 2046)], 2, 8)
	return extension{kind, join([]byte{byte(len(b) / 8)}, b)}
}

// tcpOptions appends options to those of s.
func (d *dice) tcpOptions(s segment) []byte {
	b := join(s.options, d.several(3, func() []byte {
		mss := join([]byte{2, 4}, u16(d.mtu()))
		scale := []byte{3, 3, d.edge()}
		sackPermitted := []byte{4, 2}
		sack := join([]byte{5, 10}, u32(s.ack+d.distance()), u32(s.ack+d.distance()))
		timestamp := join([]byte{8, 10}, u32(d.distance()), u32(0))
		return pick(d, sackPermitted, mss, scale, sack, timestamp, d.junk(3))
	}))
	return pad(b[:min(len(b), 40)], 0, 4)
}

// The options of neighbor discovery.
const sourceMAC, targetMAC, prefixInfo, linkMTU, nonce, routeInfo, dnsServers, dnsSearch = 1, 2, 3, 5, 14, 24, 25, 31

var prefixes6 = addrs("fd00::", "fd00::", "2001:db8:1::", "2001:db8:2::", "fe80::", "ff02::", "::", "::1", "::ffff:10.0.0.0")

func (d *dice) ndpOption() []byte {
	prefix := pick(d, prefixes6...).AsSlice()
	prefix[7] = pick(d, 0, 0, d.below(256))
	bits := mostly[byte](d, 64, 0, 1, 8, 63, 65, 96, 127, 128, 129, 255)
	kind := pick[byte](d, sourceMAC, sourceMAC, targetMAC, nonce,
		prefixInfo, prefixInfo, prefixInfo, linkMTU, routeInfo, routeInfo, dnsServers, dnsSearch, 200)
	switch kind {
	case sourceMAC, targetMAC, nonce:
		return ndpOption(kind, d.mac(), zeros(mostly(d, 0, 8)))
	case prefixInfo:
		return ndpOption(kind, []byte{bits, pick[byte](d, 0xc0, 0xc0, 0x80, 0x40)}, d.seconds(), d.seconds(), u32(0), prefix)
	case linkMTU:
		return ndpOption(kind, u16(0), u32(uint32(d.mtu())))
	case routeInfo:
		return ndpOption(kind, []byte{bits, d.below(4) << 3}, d.seconds(), prefix[:pick(d, 16, 16, 8, 0)])
	case dnsServers:
		return ndpOption(kind, u16(0), d.seconds(), d.several(3, func() []byte { return prefix }))
	case dnsSearch:
		return ndpOption(kind, u16(0), d.seconds(), d.name(), d.name())
	default:
		return ndpOption(kind, d.junk(d.intN(20)))
	}
}

// name returns a domain name in the format of DNS. It may contain a pointer.
func (d *dice) name() []byte {
	labels := d.several(3, func() []byte { return mostly(d, []byte("\x04test"), []byte{0xc0, d.edge()}, d.junk(4)) })
	return join(labels, mostly(d, zeros(1), nil))
}

// dhcpOption returns an option other than the lease time (RFC 2132).
func (d *dice) dhcpOption() []byte {
	address := mostly(d, v4.router, v4.special...).AsSlice()
	const mask, router, dns, mtu, requested, overload = 1, 3, 6, 26, 50, 52
	const server, t1, t2, clientID, search, routes = 54, 58, 59, 61, 119, 121
	code := pick[byte](d, router, mask, dns, mtu, requested, overload, server, t1, t2, clientID, search, routes)
	value := address
	switch code {
	case mask:
		value = u32(pick[uint32](d, 0xffff0000, 0, 0xfffffffe, 0xffffffff, 0xff00ff00))
	case mtu:
		value = u16(d.mtu())
	case overload:
		value = d.junk(1)
	case t1, t2:
		value = d.seconds()
	case search:
		value = d.name()
	case routes:
		bits := pick(d, 24, 0, 1, 32, 33)
		value = join([]byte{byte(bits)}, v4.remote.AsSlice()[:min((bits+7)/8, 4)], address)
	}
	return dhcpOption(code, mostly(d, value, d.junk(d.intN(9))))
}
