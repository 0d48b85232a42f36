package stack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// This file joins a core to its netconf.Manager, which owns the addresses, routes and neighbours.

// newNetwork creates h.net. first is the host's first core, or nil if h is that core.
func (h *Host) newNetwork(cfg Config, first *Host) (err error) {
	c := netconf.Config{
		Name: cfg.Name, Log: cfg.Logger, Clock: h.clock, IP: &h.ipWrapper, MaxNeighbors: cfg.Limits.Neighbors,
		Forward: cfg.Forward, Foreign: cfg.Foreign, NoAddressCheck: cfg.NoAddressCheck, Simulated: cfg.Sim != nil,
		Routes: convertAll(cfg.Routes, func(r Route) netconf.Route { return netconf.Route(r) }),
	}
	if cfg.Name != defaultName {
		c.DHCPHostName = cfg.Name
	}
	if first != nil {
		c.First = first.net
	}
	for _, i := range cfg.Interfaces {
		c.Interfaces = append(c.Interfaces, netconf.Interface{
			Name: i.Name, Device: i.Device, Addrs: i.Addrs, DHCP: i.DHCP, SLAAC: i.SLAAC, MTU: i.MTU,
			Neighbors: convertAll(i.Neighbors, func(n Neighbor) netconf.StaticNeighbor { return netconf.StaticNeighbor(n) }),
		})
	}
	if h.net, err = netconf.New(c, netEvents{h}); err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return nil
}

// convertAll converts each element of a list. The result is nil only if the list is.
func convertAll[From, To any](list []From, convert func(From) To) []To {
	if list == nil {
		return nil
	}
	out := make([]To, len(list))
	for i, v := range list {
		out[i] = convert(v)
	}
	return out
}

// startNetwork creates the links, and starts h.net on them.
func (h *Host) startNetwork(cfg Config) (err error) {
	links := make([]netconf.Link, len(cfg.Interfaces))
	for n, i := range cfg.Interfaces {
		if links[n], err = h.addLink(cfg, i); err != nil {
			return fmt.Errorf("interface %s: %w", i.Name, err)
		}
	}
	return h.net.Start(h.st, links)
}

// netEvents implements netconf.Events for a core.
type netEvents struct{ h *Host }

func (e netEvents) Dirty()                   { e.h.due.add(dueReconfigure) }
func (e netEvents) DropRoutes()              { e.h.routeCache.Clear() }
func (e netEvents) AddressLost(a netip.Addr) { e.h.abortConnections(a) }

func (e netEvents) NeighborChanged() {
	if e.h.inline { // otherwise no header is cached, and the caller may be a goroutine of gVisor
		e.h.flows.invalidate()
		e.h.routeCache.InvalidateNeighbors()
	}
}

func (e netEvents) Moved(nic tcpip.NICID) {
	e.h.onOtherCores(func(c *Host) { c.net.ForgetNeighbors(nic) })
}

func (e netEvents) Share(s *netconf.State) {
	e.h.onOtherCores(func(c *Host) {
		if !c.closed {
			c.net.Follow(s)
			c.reconfigure()
		}
	})
}

// reconfigure applies the changes of addresses, routes and leases, and invalidates what the core has derived from the old
// configuration. It is called within the turn, with no lock of gVisor held.
func (h *Host) reconfigure() {
	mtuShrank := h.net.Apply()
	h.routeCache.Clear()
	h.flows.invalidate()
	if h.intercepts.transit != nil {
		h.intercepts.transit.Renew()
	}
	if mtuShrank {
		h.shrinkConnections()
	}
	if !h.inspected || h.bypassesIP {
		for _, l := range h.links {
			l.bridge.StartEarlyDemux(h.st, l.id, h.net.OnLink(l.id), !h.inspected)
		}
	}
}

// shrinkConnections reduces the segment size of open connections after the MTU of an interface has shrunk. gVisor
// reads the MTU when a connection begins, and changes it later only for an ICMP message. Flows read it with their route.
func (h *Host) shrinkConnections() {
	h.memory.endpoints.all.Walk().InTurns(h.clock, func(c *endpointConn) {
		if hasEnded(c.ep) {
			return
		}
		nic, local, remote := c.ep.Info().(*stack.TransportEndpointInfo).RegisterNICID, c.id.LocalAddress, c.id.RemoteAddress
		if r, err := h.st.FindRoute(nic, local, remote, gv.Protocol(gv.IP(remote)), false); err == nil {
			c.ep.HandleError(packetTooBig(r.MTU()), nil)
			r.Release()
		}
	}, nil)
}

// abortConnections ends the TCP connections of an address that belongs to a network which the host has left. They
// could only time out, and a client would wait that long before it connects again.
func (h *Host) abortConnections(local netip.Addr) {
	if !h.isSecondary() {
		h.onOtherCores(func(c *Host) { c.abortConnections(local) })
	}
	err := fmt.Errorf("%w: the host has moved to a network where it does not have the address %v", syscall.ECONNABORTED, local)
	h.sockets.Walk().InTurns(h.clock, func(s *socket) {
		if s.network.Stream() && (s.connected || s.dialed) && s.failure == nil && gv.IP(s.localAddress().Addr).Unmap() == local {
			s.abort(err)
		}
	}, nil)
}

// Ready waits until the host can be used: its addresses have passed duplicate address
// detection (RFC 4862 section 5.4 and RFC 5227; see [Config].NoAddressCheck), and every
// interface with [Interface].DHCP or [Interface].SLAAC has its first address from the
// network. It fails if another host has one of the addresses. If ctx ends before, the
// error wraps that of ctx and lists what is missing and why.
func (h *Host) Ready(ctx context.Context) error {
	if h.core != nil {
		defer h.inTurn(func() {}) // the turn that has found the host ready gives the addresses to the other cores
	}
	select {
	case <-h.net.Ready(): // checked first: if ctx has ended, Ready returns the present state
		return h.net.Err()
	default:
	}
	select {
	case <-h.net.Ready():
		return h.net.Err()
	case <-h.ended:
		return net.ErrClosed
	case <-ctx.Done():
		return h.unready(ctx.Err())
	}
}

// unready returns err with the pending requirements.
func (h *Host) unready(err error) error {
	h.turn.Lock()
	defer h.runPending()
	defer h.turn.Unlock()
	missing := h.net.Pending()
	if missing == nil {
		return err
	}
	return fmt.Errorf("%s: %w", strings.Join(missing, "; "), err)
}

// A Lease is the configuration that an interface got from its network: from a DHCP
// server, or from the advertisements of all its routers together. Its slices are
// shared and must not be changed.
type Lease struct {
	// Interface is the name of the interface.
	Interface string
	// Server is the DHCP server. Invalid: the configuration is from routers.
	Server netip.Addr
	// Addrs are the addresses that the host has now, each with the prefix
	// length of its link. DHCP assigns one.
	Addrs []netip.Prefix
	// Routers are the default routers, the preferred one first. One with a
	// link-local address has the interface as its zone.
	Routers []netip.Addr
	// DNS are the DNS servers, the preferred one first.
	DNS []netip.Addr
	// Domains are the search domains, in this order.
	Domains []string
	// MTU is the longest IP packet of the link, in bytes. Zero: the network gives none,
	// or routers advertise one that is below 1280 or above the interface's.
	MTU int

	// Obtained, Renews and Expires are times of a DHCP lease on the host's
	// clock: when it was requested, the latest time at which the host first
	// requests its renewal, and when it ends.
	// The last two are zero if it never ends. All three are zero for the
	// configuration from routers, where every value has its own lifetime.
	Obtained, Renews, Expires time.Time
}

// Leases returns the configuration that the host got from its networks, in the order
// of its interfaces, and a channel that is closed at the next change. A renewal is a
// change, because the times differ. The list is empty before the first lease (see
// Ready), after Close, and always without [Interface].DHCP and [Interface].SLAAC.
//
//	for {
//		leases, changed := h.Leases()
//		…
//		<-changed
//	}
func (h *Host) Leases() ([]Lease, <-chan struct{}) {
	list, changed := h.net.Leases()
	return convertAll(list, func(l netconf.Lease) Lease { return Lease(l) }), changed
}

// DHCPStats are those of an interface's DHCP client.
type DHCPStats struct {
	// State is a state of RFC 2131, section 4.4, in lower case, or "checking" or "stopped".
	State string `json:"state"`
	// Trouble is the reason why there is no lease.
	Trouble string `json:"trouble,omitempty"`
	// Sent and Received count messages by type, in lower case. Ignored counts the
	// received messages that were ignored, by reason; messages for other clients are
	// among them. Unsent counts renewals that could not be sent.
	Sent     map[string]uint64 `json:"sent"`
	Received map[string]uint64 `json:"received"`
	Ignored  map[string]uint64 `json:"ignored"`
	Unsent   uint64            `json:"unsent"`
}

// Advertise makes the host the IPv6 router and name server of its first interface's link, until stop is called. It advertises
// the MTU and the configured prefixes of 64 bits, from which other hosts take addresses: at once, every 200 seconds, and
// to each host that solicits. It neither forwards packets nor answers queries; package gateway does, and calls it.
//
// Advertise fails without such a prefix, if the host advertises already, or if it is closed.
func (h *Host) Advertise() (stop func(), err error) {
	var end func()
	if h.do(func() { end, err = h.net.Advertise() }); err != nil {
		return nil, err
	}
	return sync.OnceFunc(func() { h.do(end) }), nil
}

// A membership is a multicast group that a socket has joined on an interface.
type membership struct {
	nic   tcpip.NICID
	group netip.Addr
}

// membership executes api.KindJoin and api.KindLeave. The zone of the group's
// address names the interface; without a zone it is the first one.
func (s *socket) membership(op *api.Op) error {
	if s.network.Stream() {
		return syscall.EPROTO
	}
	group := op.Addr.Addr().Unmap()
	if !group.IsMulticast() {
		return syscall.EINVAL
	}
	unknownZone := syscall.ENODEV
	if op.Kind == api.KindLeave {
		unknownZone = syscall.EADDRNOTAVAIL // the socket is not a member there
	}
	nic, err := s.h.net.Zone(group, unknownZone)
	if err != nil {
		return err
	}
	m := membership{nic, group.WithZone("")}
	opt := tcpip.MembershipOption{NIC: nic, MulticastAddr: gv.Address(group)}
	if op.Kind == api.KindLeave {
		o := tcpip.RemoveMembershipOption(opt)
		if err := s.ep.SetSockOpt(&o); err != nil {
			return gv.Errno(err)
		}
		leave := s.joined[m]
		delete(s.joined, m)
		return leave()
	}
	// The device gets the group first: SetSockOpt sends a membership report, and packets
	// to the group may arrive right after the report.
	leave, err := s.h.net.Join(nic, m.group)
	if err != nil {
		return err
	}
	o := tcpip.AddMembershipOption(opt)
	if err := s.ep.SetSockOpt(&o); err != nil {
		leave()
		return gv.Errno(err)
	}
	if s.joined == nil {
		s.joined = map[membership]func() error{}
	}
	s.joined[m] = leave
	return nil
}

// leaveAll ends the memberships of a socket that is being closed, in the order of their
// interfaces and addresses. gVisor's close would end them in the order of a Go map, and in
// a simulation the reports would differ from run to run.
func (s *socket) leaveAll() {
	if s.network.Stream() {
		return
	}
	all := slices.SortedFunc(maps.Keys(s.joined), func(a, b membership) int {
		return cmp.Or(cmp.Compare(a.nic, b.nic), a.group.Compare(b.group))
	})
	for _, m := range all {
		o := tcpip.RemoveMembershipOption{NIC: m.nic, MulticastAddr: gv.Address(m.group)}
		s.ep.SetSockOpt(&o) // fails if the endpoint is closed already, which has ended the membership
		s.joined[m]()
	}
	s.joined = nil
}

// fullAddress converts an address that the socket binds to or sends to.
func (s *socket) fullAddress(ap netip.AddrPort) tcpip.FullAddress {
	return s.h.net.FullAddress(ap, s.network == api.TCP || s.network == api.UDP)
}

// destination returns the destination for an address. The unspecified address means
// this host, as on Linux: the address that the socket is bound to, or loopback's.
func (s *socket) destination(to netip.AddrPort) netip.AddrPort {
	ip, port := to.Addr().Unmap(), to.Port()
	if !ip.IsUnspecified() {
		return to
	}
	if a, err := s.ep.GetLocalAddress(); err == nil {
		if own := gv.IP(a.Addr); own.IsValid() && !own.IsUnspecified() && own.Is4() == ip.Is4() {
			return netip.AddrPortFrom(own, port)
		}
	}
	if ip.Is4() {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
	}
	return netip.AddrPortFrom(netip.IPv6Loopback(), port)
}

// leavesLoopback reports whether the socket is bound to a loopback address and ip is not
// the host's: no packet leaves a host with such a source (RFC 1122, section 3.2.1.3).
func (s *socket) leavesLoopback(ip netip.Addr) bool {
	return s.loopback && ip.IsValid() && !ip.Unmap().IsLoopback() && s.h.st.CheckLocalAddress(0, gv.Protocol(ip), gv.Address(ip)) == 0
}

// hasFamily reports whether a socket of n can be bound to a, or send to it.
func hasFamily(n api.Network, a netip.Addr) bool {
	switch n {
	case api.TCP4, api.UDP4, api.ICMP4:
		return a.Unmap().Is4()
	case api.TCP6, api.UDP6, api.ICMP6:
		return !a.Unmap().Is4()
	}
	return true
}
