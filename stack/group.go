package stack

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// groups counts the memberships of sockets on an interface, by group. A device that is
// shared with the kernel gets the list, to pass on the packets to these groups.
type groups map[netip.Addr]int

// A membership is a group joined on an interface.
type membership struct {
	i     *iface
	group netip.Addr
}

// membership executes api.KindJoin and api.KindLeave. The zone of the group's
// address names the interface; without a zone it is the first one.
func (s *socket) membership(op *api.Op) error {
	if s.network.Stream() {
		return syscall.EPROTO
	}
	h := s.h
	group := op.Addr.Addr().Unmap()
	if !group.IsMulticast() {
		return syscall.EINVAL
	}
	i := h.interfaceOfZone(group.Zone())
	if i == nil {
		if op.Kind == api.KindLeave {
			return h.errZone(group, syscall.EADDRNOTAVAIL) // the socket is not a member there
		}
		return h.errZone(group, syscall.ENODEV)
	}
	m := membership{i, group.WithZone("")}
	opt := tcpip.MembershipOption{NIC: i.id, MulticastAddr: gv.Address(group)}
	if op.Kind == api.KindLeave {
		o := tcpip.RemoveMembershipOption(opt)
		if err := s.ep.SetSockOpt(&o); err != nil {
			return gv.Errno(err)
		}
		delete(s.joined, m)
		return h.countGroup(m, -1)
	}
	// The device gets the group first: SetSockOpt sends a membership report, and packets
	// to the group may arrive right after the report.
	if err := h.countGroup(m, +1); err != nil {
		return err
	}
	o := tcpip.AddMembershipOption(opt)
	if err := s.ep.SetSockOpt(&o); err != nil {
		h.countGroup(m, -1)
		return gv.Errno(err)
	}
	if s.joined == nil {
		s.joined = map[membership]bool{}
	}
	s.joined[m] = true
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
		return cmp.Or(cmp.Compare(a.i.id, b.i.id), a.group.Compare(b.group))
	})
	for _, m := range all {
		o := tcpip.RemoveMembershipOption{NIC: m.i.id, MulticastAddr: gv.Address(m.group)}
		s.ep.SetSockOpt(&o) // fails if the endpoint is closed already, which has ended the membership
		s.h.countGroup(m, -1)
	}
	s.joined = nil
}

// countGroup changes the number of a group's members. The device gets the first join and the last leave.
// If it refuses the join, the number stays 0.
func (h *Host) countGroup(m membership, by int) error {
	if m.i.groups == nil {
		m.i.groups = groups{}
	}
	was := m.i.groups[m.group]
	m.i.groups[m.group] = was + by
	if was+by <= 0 {
		delete(m.i.groups, m.group)
	}
	if (was > 0) == (was+by > 0) {
		return nil
	}
	err := h.steer(m.i)
	if err != nil && was == 0 {
		delete(m.i.groups, m.group) // the next join must ask the device again
	}
	return err
}

// resteer calls steer and logs an error, for callers that cannot handle it. If the device refuses the first address
// from DHCP or SLAAC because another host of this machine has it, Ready fails.
func (h *Host) resteer(i *iface) {
	err := h.steer(i)
	if err != nil {
		h.log.Warn("the device does not accept the host's addresses and groups", "host", h.name, "interface", i.name, "err", err)
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		h.readiness.fail(requirement{nic: i.id, kind: needLease}, err)
		h.readiness.fail(requirement{nic: i.id, kind: needAdvertised}, err)
	}
}

// The groups that every host is a member of (RFC 1112, RFC 4291 section 2.7.1).
var (
	allSystems = netip.MustParseAddr("224.0.0.1")
	allNodes   = netip.MustParseAddr("ff02::1")
)

// steer gives a device that is shared with the kernel the host's addresses and groups:
// the device passes their traffic to the host.
func (h *Host) steer(i *iface) error {
	if i.failed != nil {
		return nil // the device is closed
	}
	l := hal.Local{AnyAddr: i.anyAddr}
	wanted := maps.Clone(i.groups)
	if wanted == nil {
		wanted = groups{}
	}
	for _, p := range i.configured() {
		l.Addrs = append(l.Addrs, p.Addr().Unmap())
	}
	for _, a := range i.auto {
		l.Addrs = append(l.Addrs, a.Addr())
	}
	if c := i.dhcp; c != nil {
		l.DHCP = c.waiting
		if c.bound != nil {
			l.Addrs = append(l.Addrs, c.bound.Addr.Addr())
		}
		if c.candidate.IsValid() {
			l.Addrs = append(l.Addrs, c.candidate)
		}
	}
	for _, a := range l.Addrs {
		if a.Is4() {
			wanted[allSystems]++
			continue
		}
		wanted[allNodes]++
		wanted[gv.IP(header.SolicitedNodeAddr(gv.Address(a)))]++
	}
	l.Groups = slices.SortedFunc(maps.Keys(wanted), netip.Addr.Compare)
	return hal.SetLocal(i.dev, l)
}
