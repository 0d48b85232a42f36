package gateway

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// private are the addresses that mean something else to this machine than to a guest: the machine
// itself, its local networks, and the metadata services of clouds, which hand out credentials.
var private = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"), // a dial reaches the machine
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("100.64.0.0/10"),
	netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("168.63.129.16/32"), // Azure's platform
	netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.0.0.0/24"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("224.0.0.0/3"),    // multicast, reserved, broadcast
	netip.MustParsePrefix("::/96"),          // with :: and ::1
	netip.MustParsePrefix("64:ff9b:1::/48"), // local NAT64
	netip.MustParsePrefix("fc00::/7"),
	netip.MustParsePrefix("fe80::/9"), // link-local, site-local
	netip.MustParsePrefix("ff00::/8"),
}

var loopbackAddr, localhost = netip.MustParseAddr(LoopbackAddr), netip.AddrFrom4([4]byte{127, 0, 0, 1})

// ErrDenied is wrapped by the error of a flow to a denied destination. The functions of a [Gateway] may return it too.
var ErrDenied = errors.New("denied")

// ownAddrsAge is how long a list of the machine's addresses is used. Reading it takes longer than a dial.
const ownAddrsAge = 100 * time.Millisecond

// rules decide which destinations guests may reach: see Gateway.Allow. Their methods are safe for concurrent use.
type rules struct {
	allowed        []netip.Prefix
	interfaceAddrs func() ([]net.Addr, error) // the machine's addresses, which may change at any time

	mu     sync.Mutex // guards the following
	denied []netip.Prefix
	read   time.Time // when denied was made
}

// check returns nil if guests may reach an address.
func (r *rules) check(to netip.Addr) error {
	denied, err := r.deniedNow()
	if err != nil {
		return fmt.Errorf("reading the machine's addresses: %w", err)
	}
	for _, ip := range meanings(to) {
		if longest(denied, ip) > longest(r.allowed, ip) {
			return fmt.Errorf("%w: %v is private or the machine's own; allow %v to reach it", ErrDenied, ip, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	return nil
}

// deniedNow returns the private prefixes and the machine's addresses.
func (r *rules) deniedNow() ([]netip.Prefix, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.read) < ownAddrsAge {
		return r.denied, nil
	}
	own, err := r.interfaceAddrs()
	if err != nil {
		return nil, err
	}
	r.denied, r.read = slices.Clone(private), time.Now()
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			r.denied = append(r.denied, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()), broadcast(p))
		}
	}
	return r.denied, nil
}

// broadcast returns the broadcast address of a network, whose datagrams the machine receives too. Without
// one it returns the zero Prefix, which contains nothing.
func broadcast(p netip.Prefix) netip.Prefix {
	if !p.Addr().Is4() || p.Bits() > 30 {
		return netip.Prefix{}
	}
	b := p.Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])|math.MaxUint32>>p.Bits())
	return netip.PrefixFrom(netip.AddrFrom4(b), 32)
}

// longest returns the length of the longest prefix that contains an address, or -1.
func longest(prefixes []netip.Prefix, ip netip.Addr) int {
	bits := -1
	for _, p := range prefixes {
		if p.Contains(ip) {
			bits = max(bits, p.Bits())
		}
	}
	return bits
}

var nat64, sixToFour = netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("2002::/16")

// meanings returns an address, and the IPv4 address to which a translator or a tunnel would pass its packets.
func meanings(ip netip.Addr) []netip.Addr {
	ip = ip.Unmap().WithZone("") // no prefix contains a mapped address, or one with a zone
	switch b := ip.As16(); {
	case nat64.Contains(ip):
		return []netip.Addr{ip, netip.AddrFrom4([4]byte(b[12:]))}
	case sixToFour.Contains(ip):
		return []netip.Addr{ip, netip.AddrFrom4([4]byte(b[2:]))}
	}
	return []netip.Addr{ip}
}
