package kernel

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/internal/base/replysource"
	"golang.org/x/sys/unix"
)

// replySources makes a UDP server on a wildcard address reply from the address to which the peer has
// sent. Other sockets have a nil *replySources, which remembers nothing.
type replySources struct {
	// sole lists the addresses that were the only ones of their family at the time of the bind. A
	// route chooses them anyway. An address that the machine gets later is thus remembered.
	sole  []netip.Addr
	table replysource.Table[netip.Addr]
}

// beginReplySources is called after a successful bind to at.
func (s *socket) beginReplySources(at netip.AddrPort) {
	isServer := !s.network.Stream() && !s.isICMP() && at.Addr().Unmap().IsUnspecified() && at.Port() != 0
	if !isServer || s.enablePktinfo() != nil {
		return
	}
	s.sources = &replySources{sole: append(soleAddrs(unix.AF_INET), soleAddrs(unix.AF_INET6)...)}
}

// soleAddrs returns the machine's addresses of a family that a route chooses anyway.
func soleAddrs(family uint8) []netip.Addr {
	addrs, isAll := firstAddrs(family)
	ambiguous := replysource.Ambiguous(addrs)
	return slices.DeleteFunc(addrs, func(a netip.Addr) bool {
		return ambiguous[a] || (!isAll && !a.IsLoopback())
	})
}

// maxAddrs is how many addresses firstAddrs reads. A machine with more has no sole address, and
// reading thousands would take milliseconds for each bind.
const maxAddrs = 16

// firstAddrs returns up to maxAddrs of the machine's addresses of a family, and whether it knows
// that there are no others. Linux produces the list only as fast as it is read.
func firstAddrs(family uint8) (addrs []netip.Addr, isAll bool) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, false
	}
	defer unix.Close(fd)
	var request [unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg]byte
	binary.NativeEndian.PutUint32(request[0:], uint32(len(request)))
	binary.NativeEndian.PutUint16(request[4:], unix.RTM_GETADDR)
	binary.NativeEndian.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	request[unix.SizeofNlMsghdr] = family
	if unix.Sendto(fd, request[:], 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}) != nil {
		return nil, false
	}
	reply := make([]byte, 8<<10) // NLMSG_GOODSIZE is at most that
	for {
		n, err := unix.Read(fd, reply)
		if err != nil {
			return addrs, false
		}
		messages, err := syscall.ParseNetlinkMessage(reply[:n])
		if err != nil {
			return addrs, false
		}
		for _, m := range messages {
			if m.Header.Type != unix.RTM_NEWADDR || len(addrs) == maxAddrs {
				return addrs, m.Header.Type == unix.NLMSG_DONE
			}
			if m.Data[0] == family { // a kernel without IPv6 sends the other families instead
				addrs = append(addrs, addrOf(&m))
			}
		}
	}
}

// addrOf returns the machine's address in a message of type RTM_NEWADDR.
func addrOf(m *syscall.NetlinkMessage) (addr netip.Addr) {
	attrs, _ := syscall.ParseNetlinkRouteAttr(m)
	for _, a := range attrs {
		// If both are present, IFA_ADDRESS is the other end of a point-to-point link.
		if a.Attr.Type == unix.IFA_LOCAL || (a.Attr.Type == unix.IFA_ADDRESS && !addr.IsValid()) {
			addr, _ = netip.AddrFromSlice(a.Value)
		}
	}
	return addr
}

// remember records the destination of a datagram, which is invalid for a broadcast or a multicast.
func (r *replySources) remember(peer netip.AddrPort, local netip.Addr) {
	if r == nil || !local.IsValid() {
		return
	}
	// Once the table has entries, a datagram to a sole address may have to replace one.
	if !r.table.IsEmpty() || !slices.Contains(r.sole, local) {
		r.table.Put(0, peer, local)
	}
}

// sendReply is like sendDatagram, but prefers the remembered source if the program has chosen none.
func (s *socket) sendReply(bufs [][]byte, to netip.AddrPort, from netip.Addr) (n int, done bool, err error) {
	if s.sources != nil && !from.IsValid() {
		if source := s.sources.table.Get(0, to); source.IsValid() {
			n, done, err = s.sendDatagram(bufs, to, source)
			if !replysource.IsUnroutable(err) {
				return n, done, err
			}
		}
	}
	return s.sendDatagram(bufs, to, from)
}
