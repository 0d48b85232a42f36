package plainnet

import (
	"cmp"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// A Link is an interface of a host.
type Link struct {
	Name     string // also the zone of its link-local addresses
	Index    int    // above 1; zero numbers the links in their order
	MTU      int
	MAC      net.HardwareAddr
	Prefixes []netip.Prefix
}

const loopbackIndex = 1

// links returns all interfaces with their indexes. The first is the loopback interface.
func (h *Host) links() []Link {
	defer h.Enter()()
	prefixes := []netip.Prefix{netip.PrefixFrom(loopbacks[0], 8), netip.PrefixFrom(loopbacks[1], 128)}
	links := []Link{{Name: "lo", Index: loopbackIndex, MTU: 65536, Prefixes: prefixes}}
	for _, l := range h.Links() {
		l.Index = cmp.Or(l.Index, len(links)+1)
		links = append(links, l)
	}
	return links
}

// A linkCache holds the result of Host.links for the path of a datagram.
type linkCache struct {
	links atomic.Pointer[[]Link]

	mu         sync.Mutex // guards reloadedAt, and is held during a reload
	reloadedAt time.Time
}

// Interfaces returns the interface with this index, or all interfaces for 0.
func (h *Host) Interfaces(index int) (list []net.Interface) {
	for _, l := range h.links() {
		flags := net.FlagUp | net.FlagRunning | net.FlagBroadcast | net.FlagMulticast
		if l.Index == loopbackIndex {
			flags = net.FlagUp | net.FlagRunning | net.FlagLoopback
		}
		if index == 0 || index == l.Index {
			list = append(list, net.Interface{Index: l.Index, MTU: l.MTU, Name: l.Name, HardwareAddr: l.MAC, Flags: flags})
		}
	}
	return list
}

// InterfaceAddrs returns the addresses of an interface, or of all interfaces for nil.
func (h *Host) InterfaceAddrs(of *net.Interface) (list []net.Addr) {
	for _, l := range h.links() {
		if of != nil && of.Index != l.Index {
			continue
		}
		for _, p := range l.Prefixes {
			ip := net.IP(p.Addr().AsSlice()).To16()
			list = append(list, &net.IPNet{IP: ip, Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())})
		}
	}
	return list
}
