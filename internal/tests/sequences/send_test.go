package sequences

import (
	"slices"

	"github.com/ringtail-net/ringtail/hal"
)

// send sends a packet on the first link as it is, except for its payload and its checksum.
func (w *world) send(p packet) {
	fill(p)
	p.setChecksum()
	w.transmit(w.links[0], p, nil, hal.Meta{})
}

// prepare completes a packet, and gives it an ID of its own.
func (w *world) prepare(p packet) packet {
	w.lastID += maxSegments + 1 // each segment of a GSO packet takes an ID
	p.id = int(w.lastID)
	fill(p)
	p.setChecksum()
	return p
}

// sendOddly may damage a packet and give it odd headers. It then sends the packet whole, with
// offloads, or in fragments.
func (w *world) sendOddly(d *dice, p packet) {
	if d.oneIn(8) {
		p.body = d.damage(p.body)
	}
	if d.oneIn(4) {
		p.options = d.ipOptions()
		for range pick(d, 1, 1, 2, 3) {
			p.headers = slices.Insert(slices.Clone(p.headers), d.intN(len(p.headers)+1), d.extension())
		}
	}
	p = w.prepare(p)

	l := mostly(d, w.links[0], w.links...)
	trailer := zeros(mostly(d, 0, 1, 4, 30))
	switch size := len(p.header()) + len(p.body); {
	case l.hasOffloads && (p.is(tcp) || p.is(udp)) && size <= 65535 && d.oneIn(4):
		w.transmit(l, p, nil, d.offload(p))
	case size > l.mtu || d.oneIn(8):
		for _, piece := range d.fragments(p, l.mtu-len(trailer)) {
			w.transmit(l, piece, trailer, hal.Meta{})
		}
	case d.oneIn(16):
		l.send(ethernet(macFor(p.dst), familyOf(p.dst).etherType, p.bytes()[:d.intN(size)]), hal.Meta{})
	default:
		if p.is(udp) && d.oneIn(8) {
			clear(p.body[6:8]) // no checksum
		}
		w.transmit(l, p, trailer, hal.Meta{})
	}
}

// transmit sends one frame. The trailer follows the end of the IP packet.
func (w *world) transmit(l *link, p packet, trailer []byte, m hal.Meta) {
	w.originals.add(p, m.NeedsCsum)
	l.send(ethernet(macFor(p.dst), familyOf(p.dst).etherType, p.header(), p.body, trailer), m)
}

// maxSegments limits the segments of a GSO packet, to keep its step quick.
const maxSegments = 100

// offload gives p a partial checksum. It returns metadata that may call p a GSO packet of any kind.
func (d *dice) offload(p packet) hal.Meta {
	be.PutUint16(p.body[p.checksumAt():], p.pseudoSum())
	gso := familyOf(p.dst).gso
	if p.proto == udp {
		gso = hal.GSOUDP
	}
	return hal.Meta{
		NeedsCsum:  true,
		CsumStart:  uint16(hal.EthernetHeaderLen + len(p.header())),
		CsumOffset: uint16(p.checksumAt()),
		GSO:        mostly(d, pick(d, gso, hal.GSONone), hal.GSOUDP, hal.GSOTCP4, hal.GSOTCP6),
		GSOSize:    max(uint16(mostly(d, 1200, d.mtu())), uint16(len(p.body)/maxSegments+1)),
	}
}

// fragments splits p into pieces that fit into mtu. For one packet in three, the pieces may
// overlap, repeat, be missing, or have the ID of an earlier packet.
func (d *dice) fragments(p packet, mtu int) (pieces []packet) {
	const lastOffset = 0xfff8 // the piece there takes the rest, so that a packet can become too long
	isFaulty := d.oneIn(3)
	if isFaulty && d.oneIn(2) {
		p.id = d.intN(3)
	}
	if p.src.Is6() { // the later extension headers become a part of the fragments' payload
		n := d.intN(len(p.headers) + 1)
		next, later := chain(p.headers[n:], p.proto)
		p.headers, p.proto, p.body = p.headers[:n], next, join(later, p.body)
	}
	room := max(256, mtu-len(p.header())-8) &^ 7 // smaller pieces would take long
	first := min(room, pick(d, room, max(8, len(p.body)/2&^7), 8, 24, 512))
	for from, to := 0, first; from == 0 || from < len(p.body); from, to = to, to+room {
		if from == lastOffset {
			to = len(p.body)
		} else if to < len(p.body) {
			to = min(to, lastOffset)
		}
		end := min(to, len(p.body))
		piece := p.piece(from, end, end < len(p.body))
		if isFaulty && d.oneIn(len(p.body)/room+2) {
			piece = p.piece(pick(d, from, max(0, from-8)), pick(d, end, max(from, end-1)), d.oneIn(2))
			piece.options = d.ipOptions()
		}
		pieces = append(pieces, piece)
		if from == 0 && !d.oneIn(4) {
			p.options = nil // most options are not copied (RFC 791)
		}
	}
	switch i := d.intN(len(pieces)); {
	case d.oneIn(3):
		d.rest.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
	case isFaulty && d.oneIn(2):
		pieces = slices.Delete(pieces, i, i+1)
	case isFaulty:
		pieces = slices.Insert(pieces, d.intN(len(pieces)), pieces[i])
	}
	return pieces
}
