package script

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// receive handles a frame that the host has sent. Packets for the script wait for their line.
// Packets that only the link needs are answered as a neighbor would.
func (r *runner) receive(frame []byte) error {
	p := decode(frame)
	s := &r.s.settings
	if src := hal.MAC(frame[6:12]); src != s.localMAC {
		return fmt.Errorf("the host sent a frame from %v, and its MAC address is %v", src, s.localMAC)
	}
	if r.isBackground(p) {
		r.trace.background(r.now, p, frame)
		return r.answer(p)
	}
	if r.assignConversation(p); p.seenConversation != nil && p.proto == protoTCP {
		p.seenConversation.translateSeen(p)
	}
	if p.isError() {
		r.readQuote(p)
	}
	dst := hal.MAC(frame[:6])
	if dst != s.remoteMAC && !dst.IsMulticast() {
		return fmt.Errorf("the host sent a frame to %v, and the script's end is %v: %v", dst, s.remoteMAC, p)
	}
	r.recentHost = appendRecent(r.recentHost, p, frame)
	r.trace.packet(r.now, p, frame)
	r.stats.Sent++
	r.queue = append(r.queue, seenPacket{r.now, p})
	return nil
}

// isBackground reports whether the script has no line for a packet: before the script begins, for
// messages about routers and multicast listeners, and for ARP and neighbor discovery if the runner
// answers them. Neighbor solicitations that check an address are always background.
func (r *runner) isBackground(p *packet) bool {
	s := &r.s.settings
	if !r.started {
		return true
	}
	switch p.proto {
	case protoARP:
		return s.neighbors
	case protoICMP6:
		t := p.icmp.typ.v
		if p.isNeighbor() {
			return s.neighbors || p.src.Addr().IsUnspecified()
		}
		return t == 133 || t >= 130 && t <= 132 || t == 143 // routers, multicast listeners
	case protoIP:
		// Protocol 0 is the hop-by-hop header, which precedes the messages of multicast listeners.
		return p.ip.next.v == iphdr.IGMP || p.ip.next.v == 0
	}
	return false
}

// answer replies to ARP and neighbor solicitations, for every address except the host's.
func (r *runner) answer(p *packet) error {
	s := &r.s.settings
	var frame []byte
	switch {
	case !s.neighbors:
		return nil
	case p.proto == protoARP && !p.arp.reply && p.arp.target != s.local4.Addr():
		b := arpMessage(2, s.remoteMAC, p.arp.target, s.localMAC, s.local4.Addr())
		frame = ethernet(s.localMAC, s.remoteMAC, iphdr.EtherARP, b)
	case p.proto == protoICMP6 && p.icmp.typ.v == 135 && !p.src.Addr().IsUnspecified() && p.icmp.target != s.local6.Addr():
		b := neighborMessage(136, neighborFlags(136), p.icmp.target, s.remoteMAC)
		setChecksum(b, iphdr.ICMPv6, p.icmp.target, p.src.Addr())
		adv := &packet{proto: protoICMP6, ip: ipFields{ttl: given(255)}}
		frame = r.frame(adv, iphdr.ICMPv6, p.icmp.target, p.src.Addr(), b)
	default:
		return nil
	}
	r.trace.capture(r.now, &packet{in: true}, frame)
	return r.wire.send(frame)
}

// assignConversation finds the conversation of a packet of the host. Conversations whose ports are both known come first,
// and among them newer ones, because a port may be used again.
func (r *runner) assignConversation(p *packet) {
	if p.proto != protoTCP && p.proto != protoUDP {
		return
	}
	for _, known := range []bool{true, false} {
		for _, f := range slices.Backward(r.conversations) {
			if known == (f.local.Port() != 0) && f.matches(p) {
				p.seenConversation = f
				p.src, p.dst = netip.AddrPort{}, netip.AddrPort{}
				return
			}
		}
	}
}

// readQuote finds the packet of the script that an ICMP error of the host quotes. If there is none
// it records that in quoteErr.
func (r *runner) readQuote(p *packet) {
	q, err := decodeQuote(p.data.data)
	if err != nil {
		p.quoteErr = err.Error()
		return
	}
	for i := len(r.recentScript) - 1; i >= 0; i-- {
		k := &r.recentScript[i]
		if n := len(p.data.data); n > len(k.ip) || string(k.ip[:n]) != string(p.data.data) {
			continue
		}
		if q.proto == protoTCP {
			p.icmp.quote = given(k.p.seq.v)
		}
		return
	}
	p.quoteErr = "it quotes a packet that was not sent to the host"
}
