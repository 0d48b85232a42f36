package sim

import (
	"slices"

	"github.com/ringtail-net/ringtail/hal/offload"
)

// Hold holds the messages from one host to another in the network, until release. Then they arrive
// at once, in the order in which they would have arrived. Messages that were in transit when Hold
// was called are held, too. ARP and neighbour discovery are not held, because the other direction
// needs them.
//
// The faults of links apply first: a frame that they lose is lost, and not held. TCP retransmits
// unacknowledged data, and the retransmissions are held, too. Holds of the same two hosts add up:
// frames arrive at the release of the last one. They are lost if the receiving host crashes before.
// Packets that a host forwards count as sent by that host. The router of [World.Hosts] keeps the
// sender.
func (w *World) Hold(from, to *Host) (release func()) {
	h := &hold{from, to}
	words := from.name + " > " + to.name
	w.loop.doAs("hold "+words, func() {
		w.recordAction("hold %s", words)
		w.barriers.holds = append(w.barriers.holds, h)
	})
	return func() { w.loop.doAs("release "+words, func() { w.release(h) }) }
}

// A hold delays the packets from one host to another.
type hold struct{ from, to *Host }

// A heldFrame waits at the port that it has reached.
type heldFrame struct {
	frame
	port *port
}

func (w *World) release(h *hold) {
	if i := slices.Index(w.barriers.holds, h); i >= 0 {
		w.recordAction("release %s > %s", h.from.name, h.to.name)
		w.barriers.holds = slices.Delete(w.barriers.holds, i, i+1)
		w.barriers.deliverHeld()
	}
}

// isHeld reports whether a frame has to wait at the port of a host.
func (b *barriers) isHeld(f frame, p *port) bool {
	for _, h := range b.holds {
		if h.from == f.from && h.to == p.host {
			return !isAddressResolution(f.data)
		}
	}
	return false
}

// deliverHeld delivers the frames that no hold applies to any more, and drops those whose host is
// down.
func (b *barriers) deliverHeld() {
	held := b.held
	b.held = nil
	for _, f := range held {
		if f.port.far != nil && b.isHeld(f.frame, f.port) {
			b.held = append(b.held, f)
			continue
		}
		f.port.receive(f.frame)
	}
}

// isAddressResolution reports whether a frame is ARP, or neighbour discovery (RFC 4861).
func isAddressResolution(data []byte) bool {
	const icmpv6, routerSolicitation, redirect = 58, 133, 137
	h, _ := offload.Parse(data)
	return h.Version == 0 || h.Version == 6 && h.Proto == icmpv6 && routerSolicitation <= h.ICMPType && h.ICMPType <= redirect
}
