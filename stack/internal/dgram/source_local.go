package dgram

import (
	"hash/crc32"
	"math"
	"net/netip"

	"github.com/ringtail-net/ringtail/internal/base/replysource"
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

// A localServer is the state of a socket that has read a datagram on a local port.
type localServer struct {
	queries replysource.Table[query] // by the client's address, as the program sees it
	route   borrowedRoute
}

// maxAliases is how many aliases are tried. The last one is taken even if it awaits a reply.
const maxAliases = 16

// servesLocalPort reports whether the socket receives datagrams that are addressed to other hosts.
func (s *Socket) servesLocalPort(a *addresses) bool {
	return s.set.Transit != nil && s.session == nil && !s.isConnected && s.IsUDP() &&
		s.set.isLocalPort(a.to, s.groupsAt.Port())
}

// isLocalPort reports whether the host serves a UDP port at other hosts, in the IP version of a.
func (t *Set) isLocalPort(a netip.Addr, port uint16) bool {
	return t.Transit != nil && t.Transit.LocalPorts.Has(header.UDPProtocolNumber, gv.Protocol(a), port)
}

// rememberQuery records the destination of a datagram that the program reads, and returns the source
// port that the program sees.
func (s *Socket) rememberQuery(a *addresses) (port uint16) {
	if s.server == nil {
		s.server = new(localServer)
		s.forgetLastSend() // from now on, an address may be an alias
	}
	for try := 0; ; try++ {
		client := netip.AddrPortFrom(a.from, aliasOf(a, try))
		q := s.server.queries.Get(0, client)
		if q.server != a.to || q.port != a.fromPort {
			if q.open > 0 && try < maxAliases {
				continue
			}
			q = query{server: a.to, port: a.fromPort}
		}
		q.nic, q.open = a.nic, min(q.open, math.MaxUint16-1)+1
		s.server.queries.Put(0, client, q)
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

// borrowFor sets the route for the answer to a query. It returns false unless the query was
// addressed to another host.
func (s *Socket) borrowFor(q query, client netip.Addr) bool {
	return q.server.IsValid() && s.server.route.borrow(s.set, q.nic, q.server, client.Unmap().WithZone(""))
}

// countAnswer records that the program has answered a query of a client, or has failed to.
func (v *localServer) countAnswer(client netip.AddrPort, q query) {
	if q.open > 0 {
		q.open--
		v.queries.Put(0, client, q)
	}
}

// answerFast is Socket.sendByKey for a socket that serves a local port.
func (s *Socket) answerFast(bufs [][]byte, n int, to netip.AddrPort) (sent bool) {
	v := s.server
	q := v.queries.Get(0, to)
	sent = q.port != 0 && s.borrowFor(q, to.Addr()) && v.route.sendFast(s, s.boundAddress().Port, q.port, bufs, n)
	if sent {
		v.countAnswer(to, q)
	}
	return sent
}

// answerQuery is send for a socket that serves a local port.
func (s *Socket) answerQuery(payload opbuf.Source, to netip.AddrPort, from netip.Addr) (n int, sent bool, err error) {
	q := s.server.queries.Get(0, to)
	switch {
	case !q.server.IsValid():
		return s.send(payload, to, from)
	case s.borrowFor(q, to.Addr()):
		size := payload.Len()
		if err = s.prepareSend(size, q.port); err == nil {
			err = s.sendByRoute(s.server.route.key, q.port, payload)
		}
		if err == nil {
			n, sent = size, true
		}
	default:
		if !from.IsValid() && s.set.ambiguous[q.server] {
			from = q.server
		}
		n, sent, err = s.send(payload, netip.AddrPortFrom(to.Addr(), q.port), from)
	}
	if sent || err != nil {
		s.server.countAnswer(to, q)
	}
	return n, sent, err
}
