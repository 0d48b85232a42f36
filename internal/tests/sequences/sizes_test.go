package sequences

import (
	"slices"

	"github.com/ringtail-net/ringtail/hal"
)

// largestBody returns the length of the longest payload of an IP packet without options.
func (f *family) largestBody() int {
	if f == v4 {
		return 65535 - 20
	}
	return 65535
}

// A kind returns the ith packet of some protocol, with a body of size bytes.
type kind func(w *world, f *family, i, size int) packet

var kinds = []kind{largeDatagram, largePing, largeSYN, largeSegment}

func largeDatagram(w *world, f *family, i, size int) packet {
	return w.forged(f, i, udp, datagram(peerPort, echoPort, zeros(size-8)))
}

func largePing(w *world, f *family, i, size int) packet {
	return w.forged(f, i, f.icmp, icmp(f.echoRequest, 0, u16(pingID), u16(1), zeros(size-8)))
}

func largeSYN(w *world, f *family, i, size int) packet {
	return w.forged(f, i, tcp, segment{from: peerPort + 1, to: echoPort, flags: syn, window: 65535, size: size - 20}.bytes())
}

// largeSegment opens a connection if the host lets it, and returns its first segment with data.
func largeSegment(w *world, f *family, i, size int) packet {
	s, ok := w.connect(f, i, echoPort)
	if !ok {
		s = segment{from: peerPort, to: echoPort, flags: ack}
	}
	s.size = size - 20
	return w.forged(f, i, tcp, s.bytes())
}

// cut returns fragments of size bytes that begin every stride bytes. Both are multiples of 8. The
// first fragment has room for a TCP header, because RFC 8200 requires that.
func cut(p packet, size, stride int) (pieces []packet) {
	for from, to := 0, max(size, 24); ; from, to = to-size+stride, to+stride {
		pieces = append(pieces, p.piece(from, min(to, len(p.body)), to < len(p.body)))
		if to >= len(p.body) {
			return pieces
		}
	}
}

// room returns the size of the largest fragments that a link carries.
func (l *link) room() int { return (l.mtu - 48) &^ 7 }

// transmitAll sends the fragments of a packet, in bursts for which the host's device has room.
func (w *world) transmitAll(pieces []packet) {
	w.mostFragments = max(w.mostFragments, len(pieces))
	l := w.links[0]
	for burst := range slices.Chunk(pieces, 32) {
		l.inOneBurst(func() {
			for _, p := range burst {
				w.transmit(l, p, nil, hal.Meta{})
			}
		})
		w.settle()
	}
}

// sendLargest sends the largest packet of each kind, in the fragments of a link with IPv4's least
// MTU, and then in the largest fragments.
func (w *world) sendLargest(f *family, i int) {
	for _, build := range kinds {
		for _, size := range []int{48, w.links[0].room()} {
			w.transmitAll(cut(w.prepare(build(w, f, i, f.largestBody())), size, size))
			i++
		}
	}
}

// sendExtreme sends a packet at or beyond the largest size, or in the smallest fragments. These may
// overlap, and may arrive in any order. It rarely does both, because that takes thousands of frames.
func sendExtreme(w *world, d *dice) {
	defer func(a aim) { w.aim = a }(w.aim)
	if w.mode.takesTransit {
		w.aim = pick(d, oneToOthers, manyToOthers, manyToHost)
	}
	f, l := pick(d, families...), w.links[0]
	length, size := f.largestBody()+mostly(d, 0, 1, -1, -8), l.room()
	switch {
	case d.oneIn(64):
		size = 8
	case d.oneIn(8):
		size = pick(d, 48, 64, 128)
	case d.oneIn(2):
		length, size = pick(d, 25, 100, 1000), pick(d, 8, 16)
	}
	p := w.prepare(pick(d, kinds...)(w, f, d.intN(256), length))
	if l.hasOffloads && !p.is(f.icmp) && length <= f.largestBody() && d.oneIn(4) {
		w.transmit(l, p, nil, d.offload(p))
		return
	}
	pieces := cut(p, size, mostly(d, size, max(8, size-8)))
	switch i := d.intN(len(pieces)); d.intN(8) {
	case 1:
		slices.Reverse(pieces)
	case 2:
		d.rest.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
	case 3:
		pieces = slices.Insert(pieces, i, pieces[i])
	case 4: // one that lies within another, or covers several
		from := d.intN(length/8) * 8
		pieces = slices.Insert(pieces, i, p.piece(from, min(length, from+pick(d, 8, 0, l.room())), !d.oneIn(4)))
	}
	w.transmitAll(pieces)
}
