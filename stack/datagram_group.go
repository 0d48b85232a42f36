package stack

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A membership is a multicast group that a socket has joined on an interface.
type membership struct {
	nic   tcpip.NICID
	group netip.Addr
}

// membership executes api.KindJoin and api.KindLeave. The zone of the group's
// address names the interface; without a zone it is the first one.
func (d *datagram) membership(op *api.Op) error {
	group := op.Addr.Addr().Unmap()
	if !group.IsMulticast() {
		return syscall.EINVAL
	}
	unknownZone := syscall.ENODEV
	if op.Kind == api.KindLeave {
		unknownZone = syscall.EADDRNOTAVAIL // the socket is not a member there
	}
	nic, err := d.s.e.net.Zone(group, unknownZone)
	if err != nil {
		return err
	}
	m := membership{nic, group.WithZone("")}
	opt := tcpip.MembershipOption{NIC: nic, MulticastAddr: gv.Address(group)}
	if op.Kind == api.KindLeave {
		o := tcpip.RemoveMembershipOption(opt)
		if err := d.ep.SetSockOpt(&o); err != nil {
			return gv.Errno(err)
		}
		leave := d.joined[m]
		delete(d.joined, m)
		return leave()
	}
	// The device gets the group first: SetSockOpt sends a membership report, and packets
	// to the group may arrive right after the report.
	leave, err := d.s.e.net.Join(nic, m.group)
	if err != nil {
		return err
	}
	o := tcpip.AddMembershipOption(opt)
	if err := d.ep.SetSockOpt(&o); err != nil {
		leave()
		return gv.Errno(err)
	}
	if d.joined == nil {
		d.joined = map[membership]func() error{}
	}
	d.joined[m] = leave
	return nil
}

// leaveAll ends the memberships of a socket that is being closed, in the order of their
// interfaces and addresses. gVisor's close would end them in the order of a Go map, and in
// a simulation the reports would differ from run to run.
func (d *datagram) leaveAll() {
	all := slices.SortedFunc(maps.Keys(d.joined), func(a, b membership) int {
		return cmp.Or(cmp.Compare(a.nic, b.nic), a.group.Compare(b.group))
	})
	for _, m := range all {
		o := tcpip.RemoveMembershipOption{NIC: m.nic, MulticastAddr: gv.Address(m.group)}
		d.ep.SetSockOpt(&o) // fails if the endpoint is closed already, which has ended the membership
		d.joined[m]()
	}
	d.joined = nil
}
