package stack

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
)

func (s *socket) listen(backlog int) error {
	if s.flow != nil {
		return syscall.EINVAL
	}
	defer s.updateClaim()
	defer s.h.sockets.update(s)
	if at := s.name(s.localAddress()); s.isTaken(at) || !s.claimPort(binding{at: at, listening: true}) {
		return syscall.EADDRINUSE // it was free when the socket was bound
	}
	s.reuseByDefault() // for a socket that Listen binds
	return gv.PortErrno(s.ep.Listen(backlog), syscall.EADDRINUSE)
}

// reuseByDefault sets SO_REUSEADDR of a stream, unless the program has set api.ReuseAddr. So connections of an earlier
// listener do not prevent a bind. gVisor needs the option on both listeners, before they are bound.
func (s *socket) reuseByDefault() {
	if s.network.Stream() && !s.reuseSet {
		s.ep.SocketOptions().SetReuseAddress(true)
	}
}

// isTaken reports whether a socket other than s listens at an address that overlaps with the given
// one. With ReuseAddr gVisor allows that if one of the two addresses is the wildcard, and the newer
// listener gets the connections. On Linux the bind fails. Unless the program has set ReuseAddr, all
// other streams count too, except accepted connections.
func (s *socket) isTaken(at netip.AddrPort) bool {
	own := at.Addr().Unmap()
	for _, o := range s.h.sockets.byPort[at.Port()] {
		if o == s || s.reuseSet && !o.listening() {
			continue
		}
		if local := o.localAddress(); local.Port == at.Port() && s.overlaps(own, o, o.name(local).Addr()) {
			return true
		}
	}
	return false
}

// overlaps reports whether the address own of s and the address other of o have one in common.
func (s *socket) overlaps(own netip.Addr, o *socket, other netip.Addr) bool {
	return other == own || s.covers(own, other) || o.covers(other, own)
}

// covers reports whether the socket's own address is a wildcard that includes the other one.
func (s *socket) covers(own, other netip.Addr) bool {
	return own.IsUnspecified() && (own.Is4() == other.Unmap().Is4() || own.Is6() && s.network == api.TCP)
}
