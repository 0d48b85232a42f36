package stack

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/waiter"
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

// fastRoute returns the key of the cached route of a datagram, and its destination port. It returns false if gVisor has to
// send the datagram.
func (d *datagram) fastRoute(to netip.AddrPort, from netip.Addr) (key bridge.RouteKey, port uint16, ok bool) {
	e := d.s.e
	if !e.mode.bypassesIP || e.mode.inspected || e.due.has(dueReconfigure) || !d.allowsFastSend || d.fragments {
		return key, 0, false
	}
	if d.peer.IsValid() {
		if to.IsValid() || d.endpointEvents()&waiter.EventErr != 0 {
			return key, 0, false // gVisor handles an explicit address, and returns an error from an ICMP message
		}
		to, from = d.peer, netip.Addr{}
	}
	if a := to.Addr().Unmap(); !a.IsValid() || a.IsUnspecified() || d.loopback || !gv.HasFamily(d.s.network, a) ||
		e.net.CheckZone(a, syscall.ENETUNREACH) != nil || e.net.NeedsResolution(a) {
		return key, 0, false
	}
	e.datagrams.to = d.fullAddress(to)
	if e.ip.PathMTU(e.st, e.datagrams.to.Addr) != 0 {
		return key, 0, false // it may have to be fragmented
	}
	if d.local.Port == 0 {
		if d.local = d.localAddress(); d.local.Port == 0 {
			return key, 0, false // the endpoint chooses a port with the first datagram
		}
	}
	key = bridge.RouteKey{NIC: e.datagrams.to.NIC, Local: d.local.Addr, Remote: e.datagrams.to.Addr}
	if from.IsValid() {
		key.Local = gv.Address(from)
	} else if key.NIC == 0 {
		key.NIC = d.local.NIC // a socket that is bound to an address sends by its interface
	}
	return key, to.Port(), to.Port() != 0
}

// sendFast copies the datagram of a write from the caller's buffers into a frame of the device. It returns false if it
// has copied nothing.
func (d *datagram) sendFast(op *api.Op) bool {
	key, port, ok := d.fastRoute(op.Addr, netip.Addr{})
	what := opbuf.NewSource(op.Bufs)
	if !ok || !d.s.e.routeCache.Send(key, d.local.Port, port, d.tos, op.Bufs, what.Len()) {
		return false
	}
	op.N = what.Len()
	return true
}

// sendNextFast is sendFast for the next datagram of a batch, and for those after it that can leave in the same GSO packet.
func (d *datagram) sendNextFast(op *api.Op) bool {
	rest := op.Batch[op.N:]
	key, port, ok := d.fastRoute(rest[0].Addr, rest[0].Local)
	if !ok {
		return false
	}
	e, n, size := d.s.e, 1, opbuf.Len(rest[0].Buffers)
	if total := 0; e.datagrams.gso {
		if n, total = e.datagrams.collectGSO(rest, size); n > 1 && !e.routeCache.SendBatch(key, d.local.Port, port, d.tos, e.datagrams.scratch, n, size, total) {
			n = 1
		}
		clear(e.datagrams.scratch)
	}
	if n == 1 && !e.routeCache.Send(key, d.local.Port, port, d.tos, rest[0].Buffers, size) {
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

// collectGSO puts the buffers of the first datagrams that can leave as one GSO packet into p.scratch. It returns their
// number and total length. They have the same addresses and the same size, except the last, which may be shorter.
func (p *datagramPaths) collectGSO(ms []api.Message, size int) (n, total int) {
	p.scratch = p.scratch[:0]
	for i := range ms[:min(len(ms), maxGSODatagrams)] {
		k := opbuf.Len(ms[i].Buffers)
		if ms[i].Addr != ms[0].Addr || ms[i].Local != ms[0].Local || k > size || k == 0 || total+k > maxGSOBytes {
			break
		}
		p.scratch = append(p.scratch, ms[i].Buffers...)
		n, total = n+1, total+k
		if k < size {
			break
		}
	}
	return max(n, 1), total
}

// tryDirect is engine.tryDirect for a datagram socket.
func (d *datagram) tryDirect(op *api.Op) bool {
	if !d.s.e.mode.bypassesIP {
		return false
	}
	if op.Kind == api.KindRead {
		d.s.start(&d.s.reads, op, d.read)
		if d.s.reads.Len() > 0 && d.s.e.deferred.datagrams.Load() {
			d.s.e.ringDoorbells() // the caller has no datagram left to answer
		}
		return true
	}
	if d.s.writes.Len() > 0 {
		return false
	}
	d.s.e.clock.Freeze()
	if op.Batch == nil && !d.sendFast(op) {
		return false
	}
	for op.N < len(op.Batch) {
		if !d.sendNextFast(op) {
			return false
		}
	}
	op.Complete()
	if w := &d.s.e.deferred; !w.allowed.Load() || !d.hasUnread() || !w.deferDatagrams() {
		d.s.e.ringDoorbells()
	}
	return true
}

// ringDoorbells makes the devices send the datagrams that are in their frames.
func (e *engine) ringDoorbells() {
	reset(&e.deferred.datagrams)
	if e.links.sendFrames() {
		e.flush() // handles the packets that the devices have not sent
	}
}
