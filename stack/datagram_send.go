package stack

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// The fast path of a host for sent datagrams. It is on if Host.bypassesIP is.
//
// A datagram is copied into a frame, behind the headers of a cached route. gVisor caches routes for connected sockets only,
// and a connected endpoint for each peer would receive that peer's datagrams in place of the socket. The destinations behind
// a router share one. The cache is emptied when an address or a route changes. The neighbour's entry ages as if gVisor had
// sent the datagram.
//
// gVisor's endpoint sends the rest: multicast, broadcast, datagrams to the host itself or to an unresolved neighbour, those
// with a TTL of their own, those that may need fragments, and those that would overtake others.
// TestDatagramsEqualThoseOfEndpoint compares the frames of both paths.

// fastRoute returns the key of the cached route of a datagram, and its destination port. It returns false if gVisor has to
// send the datagram.
func (s *socket) fastRoute(to netip.AddrPort, from netip.Addr) (key bridge.RouteKey, port uint16, ok bool) {
	h := s.h
	if !h.bypassesIP || h.due.has(dueReconfigure) {
		return key, 0, false
	}
	if s.peer.IsValid() {
		if to.IsValid() || s.ep.Readiness(0) != 0 {
			return key, 0, false // gVisor handles an explicit address, and returns an error from an ICMP message
		}
		to, from = s.peer, netip.Addr{}
	}
	if a := to.Addr().Unmap(); !a.IsValid() || a.IsUnspecified() || s.loopback || !hasFamily(s.network, a) ||
		h.net.CheckZone(a, syscall.ENETUNREACH) != nil || h.net.NeedsResolution(a) {
		return key, 0, false
	}
	h.to = s.fullAddress(to)
	if h.ipWrapper.PathMTU(h.st, h.to.Addr) != 0 {
		return key, 0, false // it may have to be fragmented
	}
	key, ok = s.routeKey(&h.to, from)
	return key, to.Port(), ok
}

// routeKey returns the key of the cached route of a datagram, or false if gVisor's endpoint has
// to send it.
func (s *socket) routeKey(to *tcpip.FullAddress, from netip.Addr) (key bridge.RouteKey, ok bool) {
	if !s.allowsFastSend || s.fragments || to.Port == 0 || s.h.inspected {
		return key, false
	}
	if s.localAddr.Port == 0 {
		a, err := s.ep.GetLocalAddress()
		if err != nil || a.Port == 0 {
			return key, false // the endpoint chooses a port with the first datagram
		}
		s.localAddr = a
	}
	key = bridge.RouteKey{NIC: to.NIC, Local: s.localAddr.Addr, Remote: to.Addr}
	if from.IsValid() {
		key.Local = gv.Address(from)
	} else if key.NIC == 0 {
		key.NIC = s.localAddr.NIC // a socket that is bound to an address sends by its interface
	}
	return key, true
}

// sendFast copies the datagram of a write from the caller's buffers into a frame of the device. It returns false if it
// has copied nothing.
func (s *socket) sendFast(op *api.Op) bool {
	key, port, ok := s.fastRoute(op.Addr, netip.Addr{})
	what := opbuf.NewSource(op.Bufs)
	if !ok || !s.h.routeCache.Send(key, s.localAddr.Port, port, op.Bufs, what.Len()) {
		return false
	}
	op.N = what.Len()
	return true
}

// sendNextFast is sendFast for the next datagram of a batch, and for those after it that can leave in the same GSO packet.
func (s *socket) sendNextFast(op *api.Op) bool {
	rest := op.Batch[op.N:]
	key, port, ok := s.fastRoute(rest[0].Addr, rest[0].Local)
	if !ok {
		return false
	}
	h, n, size := s.h, 1, opbuf.Len(rest[0].Buffers)
	if total := 0; h.udpGSO {
		if n, total = h.collectGSO(rest, size); n > 1 && !h.routeCache.SendBatch(key, s.localAddr.Port, port, h.scratch, n, size, total) {
			n = 1
		}
		clear(h.scratch)
	}
	if n == 1 && !h.routeCache.Send(key, s.localAddr.Port, port, rest[0].Buffers, size) {
		return false
	}
	for i := range rest[:n] {
		rest[i].N = opbuf.Len(rest[i].Buffers)
	}
	op.N += n
	return true
}

// A GSO packet has at most maxGSODatagrams datagrams, and maxGSOBytes bytes of payload.
const (
	maxGSODatagrams = 64
	maxGSOBytes     = 65000
)

// collectGSO puts the buffers of the first datagrams that can leave as one GSO packet into h.scratch. It returns their
// number and total length. They have the same addresses and the same size, except the last, which may be shorter.
func (h *Host) collectGSO(ms []api.Message, size int) (n, total int) {
	h.scratch = h.scratch[:0]
	for i := range ms[:min(len(ms), maxGSODatagrams)] {
		k := opbuf.Len(ms[i].Buffers)
		if ms[i].Addr != ms[0].Addr || ms[i].Local != ms[0].Local || k > size || k == 0 || total+k > maxGSOBytes {
			break
		}
		h.scratch = append(h.scratch, ms[i].Buffers...)
		n, total = n+1, total+k
		if k < size {
			break
		}
	}
	return max(n, 1), total
}

// tryFastDatagrams is [Host.tryDirect] for a datagram socket.
func (s *socket) tryFastDatagrams(op *api.Op) bool {
	if s.request != nil || s.interceptor != nil || !s.h.bypassesIP {
		return false
	}
	if op.Kind == api.KindRead {
		s.start(&s.reads, op, s.read)
		if s.reads.Len() > 0 && s.h.deferred.datagrams.Load() {
			s.h.ringDoorbells() // the caller has no datagram left to answer
		}
		return true
	}
	if s.writes.Len() > 0 {
		return false
	}
	s.h.clock.Freeze()
	if op.Batch == nil && !s.sendFast(op) {
		return false
	}
	for op.N < len(op.Batch) {
		if !s.sendNextFast(op) {
			return false
		}
	}
	op.Complete()
	if !s.h.deferDatagrams(s) {
		s.h.ringDoorbells()
	}
	return true
}

// ringDoorbells makes the devices send the datagrams that are in their frames.
func (h *Host) ringDoorbells() {
	reset(&h.deferred.datagrams)
	if h.sendFrames() {
		h.flush() // handles the packets that the devices have not sent
	}
}

// sendFrames is bridge.Bridge.SendFrames for all devices.
func (h *Host) sendFrames() (waiting bool) {
	for _, i := range h.links {
		waiting = i.failed == nil && i.bridge.SendFrames() || waiting
	}
	return waiting
}
