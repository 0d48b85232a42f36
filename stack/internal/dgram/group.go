package dgram

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A membership is a multicast group that a socket has joined on an interface.
type membership struct {
	nic   tcpip.NICID
	group netip.Addr // without a zone
}

// membershipOf returns the membership of a group address. The address's zone names the interface,
// and no zone means the first interface. An IPv4 group can have a zone in its IPv4-mapped form. An
// unknown zone yields the given errno.
func (s *Socket) membershipOf(group netip.Addr, unknownZone syscall.Errno) (membership, error) {
	if !group.Unmap().IsMulticast() {
		return membership{}, syscall.EINVAL
	}
	nic, err := s.set.net.Zone(group, unknownZone)
	return membership{nic: nic, group: group.Unmap().WithZone("")}, err
}

// Join joins a multicast group on the interface that the group's zone names.
func (s *Socket) Join(group netip.Addr) error {
	m, err := s.membershipOf(group, syscall.ENODEV)
	if err != nil {
		return err
	}
	// The device joins first: the endpoint sends a membership report, and packets to the group may
	// arrive right after the report.
	leave, err := s.set.net.Join(m.nic, m.group)
	if err != nil {
		return err
	}
	err = gv.Errno(s.ep.SetSockOpt(&tcpip.AddMembershipOption{NIC: m.nic, MulticastAddr: gv.Address(m.group)}))
	if err != nil {
		leave()
		return err
	}
	entry := s.set.directory.AddGroup(m.group)
	s.set.lockQueues()
	defer s.set.unlockQueues()
	if s.groups == nil {
		s.groups = map[membership]func() error{}
	}
	s.groups[m] = func() error {
		s.set.directory.Remove(entry)
		return leave()
	}
	s.set.members[m]++
	return nil
}

// Leave leaves a multicast group. It returns EADDRNOTAVAIL if the socket is not a member.
func (s *Socket) Leave(group netip.Addr) error {
	m, err := s.membershipOf(group, syscall.EADDRNOTAVAIL)
	if err != nil {
		return err
	}
	err = gv.Errno(s.ep.SetSockOpt(&tcpip.RemoveMembershipOption{NIC: m.nic, MulticastAddr: gv.Address(m.group)}))
	if err != nil {
		return err
	}
	return s.forgetGroup(m)
}

// forgetGroup ends a membership that the endpoint has left.
func (s *Socket) forgetGroup(m membership) error {
	members := s.set.members
	members[m]--
	if members[m] == 0 {
		delete(members, m)
	}
	leaveDevice := s.groups[m]
	s.set.lockQueues()
	delete(s.groups, m)
	s.set.unlockQueues()
	return leaveDevice()
}

// filtersOut reports whether optiontable.MulticastAll keeps a datagram from the socket.
func (s *Socket) filtersOut(nic tcpip.NICID, to netip.Addr) bool {
	return s.filter.NeedsMembership(to) && s.groups[membership{nic: nic, group: to}] == nil
}

// leaveGroups ends all memberships, in the order of their interfaces and addresses. Closing the
// endpoint would end them in the order of a Go map, and the reports of a simulation would differ
// from run to run.
func (s *Socket) leaveGroups() {
	all := slices.SortedFunc(maps.Keys(s.groups), func(a, b membership) int {
		return cmp.Or(cmp.Compare(a.nic, b.nic), a.group.Compare(b.group))
	})
	for _, m := range all {
		// The endpoint fails if its interface is gone. The device must leave the group anyway.
		s.ep.SetSockOpt(&tcpip.RemoveMembershipOption{NIC: m.nic, MulticastAddr: gv.Address(m.group)})
		s.forgetGroup(m)
	}
}
