package sim

import (
	"slices"

	"github.com/ringtail-net/ringtail/hal/offload"
)

// Hold keeps the packets from one host to another in the network until release is called. They then
// arrive all at once, in their original order. Packets that are already in flight are held too. ARP
// and neighbor discovery are not held, because the opposite direction needs them.
//
// Link faults apply first, so a frame that a link drops is not held. TCP retransmissions are held
// like any other packet. If several holds apply to the same two hosts, frames arrive when the last
// hold is released. Held frames are lost if the receiving host crashes first. A packet that a host
// forwards counts as sent by that host, but the router of [World.Hosts] preserves the original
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

// isAddressResolution reports whether a frame is ARP, or neighbor discovery (RFC 4861).
func isAddressResolution(data []byte) bool {
	const icmpv6, routerSolicitation, redirect = 58, 133, 137
	h, _ := offload.Parse(data)
	return h.Version == 0 || h.Version == 6 && h.Proto == icmpv6 && routerSolicitation <= h.ICMPType && h.ICMPType <= redirect
}
