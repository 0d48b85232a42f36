package stack

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// The fast path of a host for sent datagrams. It is on if mode.bypassesIP is.
//
// A datagram is copied into a frame, behind the headers of a cached route. gVisor caches routes for connected sockets only,
// and a connected endpoint for each peer would receive that peer's datagrams in place of the socket. The destinations behind
// a router share one. The cache is emptied when an address or a route changes. The neighbour's entry ages as if gVisor had
// sent the datagram.
//
// gVisor's endpoint sends the rest: multicast, broadcast, datagrams to the host itself or to an unresolved neighbour, those
// with a TTL of their own, those that may need fragments, and those that would overtake others.
// TestDatagramsEqualThoseOfEndpoint compares the frames of both paths.

// A lastSend is the last datagram that the fast path has sent on a core.
type lastSend struct {
	d    *datagram // nil: there is none, or an op may have changed its socket
	to   netip.AddrPort
	from netip.Addr

	remote tcpip.Address // the destination, also of a connected socket
}

// sendFast copies a datagram from the caller's buffers into a frame of the device, and returns its length. to and from are
// those of datagram.send. If it returns false it has copied nothing, and gVisor has to send the datagram.
func (d *datagram) sendFast(bufs [][]byte, to netip.AddrPort, from netip.Addr, inBatch bool) (n int, ok bool) {
	e := d.s.e
	if !e.mode.bypassesIP || e.mode.inspected || e.loop.Has(loop.Reconfigure) || !d.allowsFastSend || d.fragments {
		return 0, false
	}
	if d.peer.IsValid() && (to.IsValid() || d.hasError()) {
		return 0, false // gVisor handles an explicit address, and returns an error from an ICMP message
	}
	if !d.hasSendRoom() {
		return 0, false
	}
	// The next datagram of a batch or a train needs no route lookup. In a simulation only a batch may become a GSO packet.
	n, last := opbuf.Len(bufs), &e.datagrams.last
	isNext := last.d == d && last.to == to && last.from == from && (inBatch || e.routeCache.JoinsAll)
	if !isNext || e.ip.PathMTU(e.st, last.remote) != 0 || !e.routeCache.SendNext(bufs, n) {
		last.d = nil
		key, port, ok := d.fastRoute(to, from)
		if !ok || !e.routeCache.Send(key, d.local.Port, port, d.tos, bufs, n) {
			return 0, false
		}
		*last = lastSend{d, to, from, key.Remote}
	}
	if d.session != nil {
		d.session.CountSent()
	}
	if d.sendBuffer.charge(n) {
		d.markSent(e.routeCache.LastNIC())
	}
	return n, true
}

// fastRoute returns the key of the cached route of a datagram, and its destination port. It returns false if gVisor has to
// send the datagram.
func (d *datagram) fastRoute(to netip.AddrPort, from netip.Addr) (key bridge.RouteKey, port uint16, ok bool) {
	e := d.s.e
	if d.peer.IsValid() {
		to, from = d.peer, netip.Addr{}
	}
	if a := to.Addr().Unmap(); !a.IsValid() || a.IsUnspecified() || d.loopback || !gv.HasFamily(d.s.network, a) ||
		e.net.CheckZone(a, syscall.ENETUNREACH) != nil || e.net.NeedsResolution(a) {
		return key, 0, false
	}
	if d.local.Port == 0 {
		if d.local = d.localAddress(); d.local.Port == 0 {
			return key, 0, false // the endpoint chooses a port with the first datagram
		}
	}
	key = d.routeKey(to, from)
	return key, to.Port(), to.Port() != 0 && e.ip.PathMTU(e.st, key.Remote) == 0 // otherwise it may have to be fragmented
}

// routeKey returns the key of the route to a destination. from is the source address, if the program has chosen one.
func (d *datagram) routeKey(to netip.AddrPort, from netip.Addr) bridge.RouteKey {
	remote := d.fullAddress(to)
	key := bridge.RouteKey{NIC: remote.NIC, Local: d.local.Addr, Remote: remote.Addr}
	if from.IsValid() {
		key.Local = gv.Address(from)
	} else if key.NIC == 0 {
		key.NIC = d.local.NIC // a socket that is bound to an address sends by its interface
	}
	return key
}

// forgetSessionRoute drops the cached route of a session, so that the route does not keep the borrowed address.
func (d *datagram) forgetSessionRoute() {
	if d.session != nil && d.local.Port != 0 && d.peer.IsValid() {
		d.s.e.routeCache.Forget(d.routeKey(d.peer, netip.Addr{}))
	}
}

// writeFast is sendFast for a write of one datagram.
func (d *datagram) writeFast(op *api.Op) (ok bool) {
	op.N, ok = d.sendFast(op.Bufs, op.Addr, netip.Addr{}, false)
	return ok
}

// writeNextFast is sendFast for the next datagram of a batch.
func (d *datagram) writeNextFast(op *api.Op) bool {
	m := &op.Batch[op.N]
	n, ok := d.sendFast(m.Buffers, m.Addr, m.Local, op.N > 0)
	if ok {
		m.N = n
		op.N++
	}
	return ok
}

// tryDirect is engine.tryDirect for a datagram socket.
func (d *datagram) tryDirect(op *api.Op, when direct.When) bool {
	switch {
	case !d.s.e.mode.bypassesIP:
		return false
	case op.Kind == api.KindWrite:
		return d.writeDirect(op, when)
	}
	if d.s.start(&d.s.reads, op, d.read); d.s.reads.Len() > 0 {
		d.s.e.loop.EndBurst()
		if when == direct.Now && d.s.e.loop.Has(loop.DeferredWrites) {
			d.s.e.flush() // the caller has no datagram left to answer
		}
	}
	return true
}

// writeDirect executes the op of a write on the fast path.
func (d *datagram) writeDirect(op *api.Op, when direct.When) bool {
	isBatch := op.Batch != nil
	if d.s.writes.Len() > 0 {
		return false
	}
	d.s.e.clock.Freeze()
	if !isBatch && !d.writeFast(op) {
		return false
	}
	for op.N < len(op.Batch) {
		if !d.writeNextFast(op) {
			return false
		}
	}
	op.Complete()
	d.ringOrDefer(when, isBatch)
	return true
}

var _ direct.PacketSocket = (*socket)(nil)

// WriteTo implements direct.PacketSocket.
func (s *socket) WriteTo(p []byte, to netip.AddrPort, when direct.When) bool {
	if !s.tryLock() {
		return false
	}
	d, ok := s.kind.(*datagram)
	if ok = ok && s.writes.Len() == 0; ok {
		s.e.clock.Freeze()
		if _, ok = d.sendFast([][]byte{p}, to, netip.Addr{}, false); ok {
			d.ringOrDefer(when, false)
		}
	}
	s.e.loop.Unlock()
	return ok
}

// ringOrDefer follows a write outside of a turn. It rings the doorbell, unless more datagrams are likely to follow: the write is
// posted, its socket has requests left to answer, or it is part of a train. A batch begins no train, because its writer
// has collected the datagrams already.
func (d *datagram) ringOrDefer(when direct.When, isBatch bool) {
	e := d.s.e
	now := e.clock.Present()
	if (when != direct.Now || d.queue != nil) && e.loop.DeferWrite(now) || !isBatch && e.loop.BatchDatagram(now) {
		return
	}
	if e.loop.Has(loop.DeferredWrites) || e.links.sendFrames() {
		e.flush() // also handles the packets that the devices have not taken
	}
	e.loop.DatagramSent()
}
