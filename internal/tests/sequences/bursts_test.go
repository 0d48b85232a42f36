package sequences

import (
	"slices"

	"github.com/ringtail-net/ringtail/hal"
)

// sendBurst sends adjacent segments of a connection in one burst, which a host may process as a single
// segment. One of them usually differs in a header field. If that field names another connection or
// another position, the payload differs too, so the program notices if it gets those bytes.
func sendBurst(w *world, d *dice) {
	q, ok := w.recent(d, func(q packet) bool { return q.is(tcp) && q.flags()&rst == 0 })
	if !ok || !d.oneIn(4) {
		q, ok = w.openForBurst(d)
	}
	if !ok {
		return
	}
	l := w.links[0]
	next := acknowledge(q)
	next.size = pick(d, 1, 36, 100, 536, min(l.mtu, 1500)-72)
	n := pick(d, 2, 3, 3, 5, 5, 30)
	odd := d.intN(n + 1)
	l.inOneBurst(func() {
		for i := range n {
			s, p := next, packet{src: q.dst, dst: q.src, ttl: 64, frag: dontFragment, id: i, proto: tcp}
			if i == n-1 {
				s.flags |= mostly[byte](d, psh, 0, fin)
				s.size = 1 + d.intN(s.size)
			}
			if i == odd {
				w.sendChanged(d, p, s)
			} else {
				p.body = s.bytes()
				w.send(p)
			}
			next.seq += uint32(s.size)
		}
	})
}

// openForBurst opens a connection to the echo service, and returns the host's SYN-ACK.
func (w *world) openForBurst(d *dice) (synAck packet, ok bool) {
	f := pick(d, families...)
	s := segment{from: 4000 + d.intN(900), to: echoPort, seq: d.distance(), flags: syn, window: 65535}
	s.options = pick(d, nil, join([]byte{1, 1, 8, 10}, u32(1), u32(0))) // a timestamp
	p := packet{src: f.router, dst: w.addrs[f], ttl: 64, proto: tcp, body: s.bytes()}
	w.send(p)
	w.settle()
	at := slices.IndexFunc(w.sent, func(q packet) bool {
		return q.is(tcp) && q.dst == p.src && q.dstPort() == s.from && q.flags() == syn|ack
	})
	if at < 0 {
		return packet{}, false
	}
	synAck = w.sent[at]
	p.body = acknowledge(synAck).bytes()
	w.send(p)
	w.settle()
	return synAck, true
}

// sendChanged sends s in p, with one changed field.
func (w *world) sendChanged(d *dice, p packet, s segment) {
	isDamaged := false
	change := pick(d,
		func() { s.from++ },
		func() { s.to = pick(d, briefPort, closedPort) },
		func() { s.seq += pick(d, 1, uint32(s.size), -uint32(s.size), d.distance()) },
		func() { s.ack += d.distance() },
		func() { s.flags ^= 1 << d.intN(8) },
		func() { s.window = d.mtu() },
		func() { s.options = d.tcpOptions(s) },
		func() { s.size = pick(d, 0, s.size/2) },
		func() { p.src = nth(p.src, 1) },
		func() { p.dst = nth(p.dst, 1) },
		func() { p.tos = pick[byte](d, 1, 2, 3, 4) },
		func() { p.ttl = d.edge() },
		func() { p.options, p.headers = d.ipOptions(), []extension{d.extension()} },
		func() { isDamaged = true },
	)
	change()
	p.body = s.bytes()
	fill(p)
	p.setChecksum()
	if isDamaged {
		p.body[len(p.body)-1] = 0 // pattern has no such byte
	}
	w.transmit(w.links[0], p, zeros(mostly(d, 0, 4)), hal.Meta{})
}
