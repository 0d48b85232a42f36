package kernel

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// membership executes api.KindJoin and api.KindLeave.
func (s *socket) membership(op *api.Op) error {
	group := op.Addr.Addr().Unmap()
	host, hasHostAddr := op.Opt.(hostAddr)
	switch {
	case s.network.Stream():
		return syscall.EPROTO
	case !group.IsMulticast():
		return syscall.EINVAL
	case op.Kind == api.KindLeave:
		return s.leave(group)
	case hasHostAddr && !s.isICMP() && (s.groups.isBound() || s.localPort() == 0):
		return s.joinAt(host.addr, group)
	}
	index, err := s.zoneOf(group)
	if err != nil {
		return err
	}
	return s.setMembership(true, group, index)
}

// zoneOf returns the index of the interface that the zone of an address names, or 0 if it has no zone.
func (s *socket) zoneOf(addr netip.Addr) (uint32, error) {
	if addr.Zone() == "" {
		return 0, nil
	}
	return interfaceIndex(s.fd, addr.Zone())
}

// setMembership joins or leaves a group on an interface. If index is 0, the kernel chooses the interface.
func (s *socket) setMembership(join bool, group netip.Addr, index uint32) error {
	option4, option6 := unix.IP_DROP_MEMBERSHIP, unix.IPV6_LEAVE_GROUP
	if join {
		option4, option6 = unix.IP_ADD_MEMBERSHIP, unix.IPV6_JOIN_GROUP
	}
	if group.Is4() {
		err := unix.SetsockoptIPMreqn(s.fd, unix.IPPROTO_IP, option4, &unix.IPMreqn{Multiaddr: group.As4(), Ifindex: int32(index)})
		return namingLimit(err, unix.ENOBUFS, "net.ipv4.igmp_max_memberships and net.core.optmem_max")
	}
	err := unix.SetsockoptIPv6Mreq(s.fd, unix.IPPROTO_IPV6, option6, &unix.IPv6Mreq{Multiaddr: group.As16(), Interface: index})
	return namingLimit(err, unix.ENOMEM, "net.core.optmem_max")
}

// namingLimit adds the remedy to err if it is atLimit, the error of a socket that is a member of too many groups.
func namingLimit(err error, atLimit syscall.Errno, sysctls string) error {
	if err != atLimit {
		return err
	}
	return fmt.Errorf("%w: the socket has joined too many groups; use another socket, or raise %s", err, sysctls)
}

func (s *socket) leave(group netip.Addr) error {
	index, err := s.zoneOf(group)
	if err != nil {
		return syscall.EADDRNOTAVAIL // the socket is no member on an unknown interface
	}
	if joinedOn, ok := s.groups.remove(group.WithZone(""), index); ok {
		index = joinedOn
	}
	return s.setMembership(false, group, index)
}

// groupSockets receive multicast for a socket whose wildcard address a Host has replaced. Linux delivers a
// datagram only to sockets that are bound to its destination or to the wildcard, so each group gets a
// socket on its own address. The wildcard would take the port on the machine's other addresses too.
//
// The memberships belong to the main socket. A nil *groupSockets has no members.
type groupSockets struct {
	members []groupSocket
	bound   bool // the main socket is bound to the Host's address, and is not connected
	next    int  // the member to read from; len(members) stands for the main socket
	reads   int  // since next has changed
}

type groupSocket struct {
	group netip.Addr // without a zone
	index uint32     // of the interface
	fd    int        // -1 until the main socket is bound
}

// joinAt joins a group for a socket that is bound to addr in place of the wildcard, or is not bound yet.
// Unless the group has a zone, it joins on the interface of addr.
func (s *socket) joinAt(addr, group netip.Addr) error {
	index, err := s.zoneOf(group)
	if err == nil && index == 0 {
		index, err = s.interfaceOf(addr)
	}
	if err != nil {
		return err
	}
	if err := s.setMembership(true, group, index); err != nil {
		return err
	}
	if s.groups == nil {
		s.groups = new(groupSockets)
	}
	s.groups.members = append(s.groups.members, groupSocket{group: group.WithZone(""), index: index, fd: -1})
	if err := s.openGroups(); err != nil {
		_ = s.leave(group) // the first error is the cause
		return err
	}
	return nil
}

// interfaceOf returns the index of the interface that has an address. It returns 0 if no interface lists
// the address, as for most of 127.0.0.0/8.
func (s *socket) interfaceOf(addr netip.Addr) (uint32, error) {
	if addr.Zone() != "" {
		return s.zoneOf(addr)
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return 0, err
	}
	isAddr := func(a net.Addr) bool {
		prefix, ok := a.(*net.IPNet)
		return ok && prefix.IP.Equal(addr.AsSlice())
	}
	for _, i := range interfaces {
		addrs, err := i.Addrs()
		if err != nil {
			return 0, err
		}
		if slices.ContainsFunc(addrs, isAddr) {
			return uint32(i.Index), nil
		}
	}
	return 0, nil
}

// bindGroups completes the bind of a datagram socket.
func (s *socket) bindGroups(op *api.Op) error {
	if _, replaced := op.Opt.(hostAddr); !replaced {
		return nil
	}
	if s.groups == nil {
		s.groups = new(groupSockets)
	}
	s.groups.bound = true
	return s.openGroups()
}

// openGroups opens the sockets that the members lack, once the main socket is bound.
func (s *socket) openGroups() (err error) {
	g := s.groups
	for i := range g.members {
		m := &g.members[i]
		if !g.bound || m.fd >= 0 {
			continue
		}
		if m.fd, err = s.openGroup(*m); err != nil {
			return err
		}
	}
	return nil
}

// openGroup returns a socket that receives the datagrams of a member, or -1. Epoll reports its events as
// events of the main socket.
func (s *socket) openGroup(m groupSocket) (int, error) {
	if err := s.await(eventsIn); err != nil { // starts the poller
		return -1, err
	}
	family := uint16(unix.AF_INET6)
	if m.group.Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(int(family), unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	err = s.setUpGroup(&socket{fd: fd, family: family}, m)
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func (s *socket) setUpGroup(receiver *socket, m groupSocket) error {
	buffer, err := unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	if err != nil {
		return err
	}
	for _, o := range [...]struct{ name, value int }{
		{unix.SO_REUSEADDR, 1}, // other members may have the same port
		{unix.SO_RCVBUF, buffer / 2},
		{unix.SO_BINDTOIFINDEX, int(m.index)},
	} {
		if err := unix.SetsockoptInt(receiver.fd, unix.SOL_SOCKET, o.name, o.value); err != nil {
			return err
		}
	}
	if err := receiver.enablePktinfo(); err != nil {
		return err
	}
	var at sockaddr
	at.encode(receiver.family, netip.AddrPortFrom(m.group, s.localPort()), m.index)
	if err := bind(receiver.fd, &at); err != nil {
		return err
	}
	return unix.EpollCtl(s.epoll, unix.EPOLL_CTL_ADD, receiver.fd, s.event(eventsIn))
}

// maxReads is how many datagrams in a row one socket supplies while the others may have datagrams too.
const maxReads = 64

// receive receives a datagram into bufs and the workspace's message, with room for so many bytes of
// control messages. It returns EAGAIN only if the sockets of all groups are empty too.
func (s *socket) receive(bufs [][]byte, control int) (int, error) {
	m, g := &s.work.msg, s.groups
	if !g.isBound() || len(g.members) == 0 {
		m.fill(bufs, 0, math.MaxInt)
		return m.receive(s.fd, control)
	}
	if g.reads >= maxReads {
		g.advance()
	}
	for range len(g.members) + 1 {
		fd := s.fd
		if g.next < len(g.members) {
			fd = g.members[g.next].fd
		}
		if fd >= 0 {
			m.fill(bufs, 0, math.MaxInt)
			if n, err := m.receive(fd, control); err != unix.EAGAIN {
				g.reads++
				return n, err
			}
		}
		g.advance()
	}
	return 0, unix.EAGAIN
}

func (g *groupSockets) advance() {
	g.next = (g.next + 1) % (len(g.members) + 1)
	g.reads = 0
}

func (g *groupSockets) isBound() bool { return g != nil && g.bound }

// connected ends the reading from the groups, because a connected socket receives only from its peer.
func (g *groupSockets) connected() {
	if g != nil {
		g.bound = false
	}
}

// remove removes the member for a group on an interface, or on any interface if index is 0. It returns the
// member's interface, and whether there was such a member.
func (g *groupSockets) remove(group netip.Addr, index uint32) (uint32, bool) {
	if g == nil {
		return 0, false
	}
	for i, m := range g.members {
		if m.group == group && (index == 0 || index == m.index) {
			m.close()
			g.members = slices.Delete(g.members, i, i+1)
			g.next = min(g.next, len(g.members))
			return m.index, true
		}
	}
	return 0, false
}

// setReadBuffer sets SO_RCVBUF, which accepts every size.
func (g *groupSockets) setReadBuffer(size int) {
	if g.isBound() {
		for _, m := range g.members {
			_ = unix.SetsockoptInt(m.fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
		}
	}
}

func (g *groupSockets) close() {
	if g != nil {
		for _, m := range g.members {
			m.close()
		}
		g.members = nil
	}
}

func (m groupSocket) close() {
	if m.fd >= 0 {
		unix.Close(m.fd)
	}
}
