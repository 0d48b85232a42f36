package sim

import (
	"cmp"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/sim/internal/page"
)

// strays has the first dial or datagram to each address that no host of the world has. They are taken
// from the program's calls, because a call without a route sends no frame.
type strays map[netip.Addr]page.Stray

// maxStrays limits the memory for a program that scans a network.
const maxStrays = 1000

// noteDestinations records the addresses of an op that no host has. The event loop calls it.
func (p *pageState) noteDestinations(h *Host, op *api.Op) {
	if p == nil || h.w.trace.finished || op.Kind != api.KindConnect && op.Kind != api.KindWrite {
		return
	}
	p.strays.add(h, op.Addr)
	for i := range op.Batch {
		p.strays.add(h, op.Batch[i].Addr)
	}
}

func (s strays) add(from *Host, to netip.AddrPort) {
	addr := to.Addr().Unmap()
	if _, seen := s[addr]; seen || len(s) >= maxStrays || !addr.IsGlobalUnicast() || from.w.topology.hostPorts[addr] != nil || from.isBroadcast(addr) {
		return
	}
	s[addr] = page.Stray{At: time.Duration(from.w.loop.now), Host: from.name, To: netip.AddrPortFrom(addr, to.Port())}
}

// isBroadcast reports whether an address is the broadcast address of one of the host's networks.
func (h *Host) isBroadcast(addr netip.Addr) bool {
	return addr.Is4() && slices.ContainsFunc(h.ports, func(p *port) bool {
		return slices.ContainsFunc(p.addrs, func(network netip.Prefix) bool {
			hostBits := ^uint32(0) >> network.Bits()
			return network.Contains(addr) && hostBits > 1 && binary.BigEndian.Uint32(addr.AsSlice())&hostBits == hostBits
		})
	})
}

// list returns the calls in the order of time. It leaves out addresses that have an owner after all: a
// host that was created later, or a sender of frames, such as a host that intercepts connections.
func (s strays) list(w *World) []page.Stray {
	if len(s) == 0 {
		return nil
	}
	left := maps.Clone(s)
	maps.DeleteFunc(left, func(addr netip.Addr, _ page.Stray) bool { return w.topology.hostPorts[addr] != nil })
	for c := range w.trace.blocksOfPage() {
		h, _ := offload.Parse(c.data)
		if h.EtherType == etherTypeARP && len(c.data) >= arpEnd {
			h.Src = netip.AddrFrom4([4]byte(c.data[arpSender+6 : arpTarget]))
		}
		delete(left, h.Src)
	}
	return slices.SortedFunc(maps.Values(left), func(a, b page.Stray) int { return cmp.Or(cmp.Compare(a.At, b.At), a.To.Compare(b.To)) })
}

// pageHosts returns the hosts and NATs of the world, in the order of their lowest addresses.
func (t *topology) pageHosts() (hosts []page.Host) {
	index := map[string]int{}
	for _, addr := range slices.SortedFunc(maps.Keys(t.hostPorts), netip.Addr.Compare) {
		name := t.hostPorts[addr].owner()
		i, ok := index[name]
		if !ok {
			i = len(hosts)
			index[name], hosts = i, append(hosts, page.Host{Name: name})
		}
		hosts[i].Addrs = append(hosts[i].Addrs, addr)
	}
	return hosts
}
