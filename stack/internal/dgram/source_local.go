package dgram

import (
	"hash/crc32"
	"math"
	"net/netip"

	"github.com/ringtail-net/ringtail/internal/base/replysource"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file makes a socket on a port of api.InterceptConfig.LocalPorts reply in the name of other
// hosts. A DNS library passes only the client's address back, so that address has to identify the
// server too. A client that has queries open at two servers therefore gets a second port, its alias.

// A query is what the address of a client stands for.
type query struct {
	server netip.Addr // the address that the client has asked
	nic    tcpip.NICID
	port   uint16 // the client's true port
	open   uint16 // how many datagrams the program has read and not answered
}

// maxAliases is how many aliases are tried. The last one is taken even if it awaits a reply.
const maxAliases = 16

// servesLocalPort reports whether the socket receives datagrams that are addressed to other hosts.
func (s *Socket) servesLocalPort(a *addresses) bool {
	t := s.set.Transit
	return t != nil && s.session == nil && !s.isConnected && s.IsUDP() &&
		t.LocalPorts.Has(header.UDPProtocolNumber, gv.Protocol(a.to), s.groupsAt.Port())
}

// rememberQuery records the destination of a datagram that the program reads, and returns the source
// port that the program sees.
func (s *Socket) rememberQuery(a *addresses) (port uint16) {
	if s.queries == nil {
		s.queries, s.maySendFast = new(replysource.Table[query]), false
	}
	for try := 0; ; try++ {
		client := netip.AddrPortFrom(a.from, aliasOf(a, try))
		q := s.queries.Get(0, client)
		if q.server != a.to || q.port != a.fromPort {
			if q.open > 0 && try < maxAliases {
				continue
			}
			q = query{server: a.to, port: a.fromPort}
		}
		q.nic, q.open = a.nic, min(q.open, math.MaxUint16-1)+1
		s.queries.Put(0, client, q)
		return client.Port()
	}
}

// aliasOf returns the nth choice of a source port, beginning with the true one. The others depend on
// both addresses, so a client that repeats an unanswered query does not use up more of them.
func aliasOf(a *addresses, n int) uint16 {
	if n == 0 {
		return a.fromPort
	}
	hash := crc32.Update(uint32(n)<<16|uint32(a.fromPort), crc32.IEEETable, a.to.AsSlice())
	return max(1, uint16(hash))
}

// answerQuery is send for a socket that has queries.
func (s *Socket) answerQuery(payload opbuf.Source, to netip.AddrPort, from netip.Addr) (n int, sent bool, err error) {
	t, q := s.set, s.queries.Get(0, to)
	if !q.server.IsValid() {
		return s.send(payload, to, from)
	}
	client := netip.AddrPortFrom(to.Addr(), q.port)
	if t.Transit.Includes(gv.Address(client.Addr()), gv.Address(q.server)) {
		n, sent, err = s.sendAs(payload, client, q)
	} else {
		if !from.IsValid() && t.ambiguous[q.server] {
			from = q.server
		}
		n, sent, err = s.send(payload, client, from)
	}
	if q.open > 0 && (sent || err != nil) {
		q.open--
		s.queries.Put(0, to, q)
	}
	return n, sent, err
}

// sendAs is send in the name of the server of a query.
func (s *Socket) sendAs(payload opbuf.Source, to netip.AddrPort, q query) (n int, sent bool, err error) {
	n = payload.Len()
	if err := s.prepareSend(n, to.Port()); err != nil {
		return 0, false, err
	}
	defer s.set.Transit.BorrowForSending(q.nic, gv.Address(q.server))()
	key := bridge.RouteKey{NIC: q.nic, Local: q.server, Remote: to.Addr().Unmap()}
	if err := s.sendByRoute(key, to.Port(), payload); err != nil {
		return 0, false, err
	}
	return n, true, nil
}
