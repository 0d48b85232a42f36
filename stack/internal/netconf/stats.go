package netconf

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// Stats is a snapshot of an interface's configuration.
type Stats struct {
	Addrs    []netip.Prefix // all addresses except generated link-local addresses
	DHCP     *DHCPStats     // nil without a DHCP client
	LinkDown bool           // the link was down at the last Poll
	Routers  int            // the number of learned routers that have responded since the last move
}

// DHCPStats has the state and the counters of a DHCP client. It converts to stack.DHCPStats, which
// documents the fields.
type DHCPStats struct {
	State, Trouble          string
	Sent, Received, Ignored map[string]uint64
	Unsent                  uint64
}

// Stats returns a snapshot of an interface's configuration.
func (m *Manager) Stats(nic tcpip.NICID) Stats {
	i := m.interfaceOf(nic)
	s := Stats{Addrs: i.prefixes(), LinkDown: i.linkDown}
	if c := i.dhcp; c != nil {
		n := c.machine.Counters()
		s.DHCP = &DHCPStats{
			State:    c.machine.State().String(),
			Trouble:  c.machine.Trouble(),
			Sent:     n.Sent,
			Received: n.Received,
			Ignored:  n.Ignored,
			Unsent:   c.unsent,
		}
	}
	for _, r := range i.routers {
		if r.mac != "" {
			s.Routers++
		}
	}
	return s
}

// NeighborStats is an entry of a neighbor table. It converts to stack.NeighborStats, which
// documents the fields.
type NeighborStats struct {
	Addr  netip.Addr
	MAC   string
	State string
}

// Neighbors lists the neighbor table of an interface, sorted by address. Any goroutine may call
// it.
func (m *Manager) Neighbors(nic tcpip.NICID) []NeighborStats {
	list := []NeighborStats{}
	for _, protocol := range []tcpip.NetworkProtocolNumber{ipv4.ProtocolNumber, ipv6.ProtocolNumber} {
		entries, err := m.st.Neighbors(nic, protocol)
		if err != nil {
			continue // the interface does not have that family
		}
		for _, e := range entries {
			n := NeighborStats{Addr: gv.IP(e.Addr), MAC: e.LinkAddr.String(), State: strings.ToLower(e.State.String())}
			if m.neighbors.isManaged(Neighbor{nic, e.Addr}) {
				n.State = "reachable"
			}
			if !IsOtherEnd(n.Addr) {
				list = append(list, n)
			}
		}
	}
	list = append(list, m.neighbors.resolutions.stats(nic)...)
	slices.SortStableFunc(list, func(a, b NeighborStats) int { return a.Addr.Compare(b.Addr) })
	return slices.CompactFunc(list, func(a, b NeighborStats) bool { return a.Addr == b.Addr })
}

// stats lists the next hops of an interface that have not responded.
func (q *resolutions) stats(nic tcpip.NICID) (list []NeighborStats) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for state, keys := range map[string]iter.Seq[Neighbor]{"incomplete": maps.Keys(q.hops), "unreachable": maps.Keys(q.silent)} {
		for k := range keys {
			if k.nic == nic {
				list = append(list, NeighborStats{Addr: k.ip(), State: state})
			}
		}
	}
	return list
}
