package dgram

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/internal/base/replysource"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file makes a socket on a port of api.InterceptConfig.LocalPorts reply in the name of other hosts. A
// library passes only the peer's address back, so that address has to identify the server too.

// An asker is a socket of a peer, and the address that it has asked.
type asker struct {
	asked      netip.Addr
	nic        tcpip.NICID
	port       uint16 // the peer's true port
	unanswered uint16
}

// maxAliases is how many ports are tried for an asker. The last one is taken even if it awaits a reply.
const maxAliases = 16

// rememberAsker records the destination of a datagram that the program reads, and returns the port that
// the program sees. That is the true one, unless it awaits the reply of another server.
func (s *Socket) rememberAsker(a *addresses) (port uint16) {
	if s.askers == nil {
		if s.isConnected || !s.IsUDP() || !s.set.Transit.LocalPorts.Has(header.UDPProtocolNumber, gv.Protocol(a.to), s.groupsAt.Port()) {
			return a.fromPort
		}
		s.askers, s.maySendFast = new(replysource.TableOf[asker]), false
	}
	if a.to.IsMulticast() {
		return a.fromPort
	}
	port = a.fromPort
	for try := 1; ; try++ {
		peer := netip.AddrPortFrom(a.from, port)
		old := s.askers.Get(0, peer)
		if old.asked != a.to || old.port != a.fromPort {
			if old.unanswered > 0 && try < maxAliases {
				to := a.to.As16()
				port = max(1, port*31+uint16(to[12])<<9+uint16(to[13])<<5+uint16(to[14])<<11+uint16(to[15])+uint16(try))
				continue
			}
			old.unanswered = 0
		}
		s.askers.Put(0, peer, asker{a.to, a.nic, a.fromPort, max(old.unanswered, old.unanswered+1)})
		return port
	}
}

// sendToAsker is send for a socket that has askers.
func (s *Socket) sendToAsker(payload opbuf.Source, to netip.AddrPort, from netip.Addr) (n int, sent bool, err error) {
	a := s.askers.Get(0, to)
	if !a.asked.IsValid() {
		return s.send(payload, to, from)
	}
	a.unanswered -= min(a.unanswered, 1)
	s.askers.Put(0, to, a)
	t, peer := s.set, to.Addr().Unmap()
	if !t.Transit.Includes(gv.Address(peer), gv.Address(a.asked)) {
		if !from.IsValid() && t.ambiguous[a.asked] {
			from = a.asked
		}
		return s.send(payload, netip.AddrPortFrom(to.Addr(), a.port), from)
	}
	n = payload.Len()
	if err = s.prepareSend(n, a.port); err == nil {
		defer t.Transit.Borrow(a.nic, gv.Address(a.asked))()
		err = s.sendByRoute(bridge.RouteKey{NIC: a.nic, Local: a.asked, Remote: peer}, a.port, payload)
	}
	if err != nil {
		return 0, false, err
	}
	return n, true, nil
}
