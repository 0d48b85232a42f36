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
	w.doAs("hold "+words, func() {
		w.recordAction("hold %s", words)
		w.holds = append(w.holds, h)
	})
	return func() { w.doAs("release "+words, func() { w.release(h) }) }
}

// A hold delays the packets from one host to another.
type hold struct{ from, to *Host }

// A heldFrame waits at the port that it has reached.
type heldFrame struct {
	frame
	port *port
}

func (w *World) release(h *hold) {
	if i := slices.Index(w.holds, h); i >= 0 {
		w.recordAction("release %s > %s", h.from.name, h.to.name)
		w.holds = slices.Delete(w.holds, i, i+1)
		w.deliverHeld()
	}
}

// isHeld reports whether a frame has to wait at the port of a host.
func (w *World) isHeld(f frame, p *port) bool {
	for _, h := range w.holds {
		if h.from == f.from && h.to == p.host {
			return !isAddressResolution(f.data)
		}
	}
	return false
}

func (w *World) hold(f frame, p *port) {
	w.trace.forwarded(p, f, "held")
	w.held = append(w.held, heldFrame{f, p})
}

// deliverHeld delivers the frames that no hold applies to any more, and drops those whose host is
// down.
func (w *World) deliverHeld() {
	held := w.held
	w.held = nil
	for _, f := range held {
		if f.port.far != nil && w.isHeld(f.frame, f.port) {
			w.held = append(w.held, f)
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
