package script

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// ringFrames is how many frames the wire holds in each direction.
const ringFrames = 256

// A wire is the script's end of the wire to the host.
type wire struct {
	far    hal.Device
	rx     hal.RxQueue
	tx     hal.TxQueue
	frames [64]hal.Frame
}

// open makes the wire, and returns the host's end. It has no offloads, so scripts see segments as
// on a real wire, with complete checksums.
func (w *wire) open(s *settings) (near hal.Device, err error) {
	lo, err := loopback.New(loopback.Config{MTU: s.mtu, NoGSO: true, Frames: ringFrames})
	if err != nil {
		return nil, err
	}
	if near, err = lo.Device(loopback.Config{MAC: s.localMAC}); err != nil {
		return nil, err
	}
	if w.far, err = lo.Device(loopback.Config{MAC: s.remoteMAC}); err != nil {
		return nil, err
	}
	w.rx, w.tx, err = w.far.Queue(0)
	return near, err
}

// receive returns copies of the frames that the host has sent.
func (w *wire) receive() (frames [][]byte, err error) {
	for {
		n, err := w.rx.Rx(w.frames[:])
		if err != nil || n == 0 {
			return frames, err
		}
		for _, f := range w.frames[:n] {
			frames = append(frames, bytes.Clone(f.Data))
		}
		w.rx.Release(w.frames[:n])
	}
}

func (w *wire) send(frame []byte) error {
	n, err := w.tx.Alloc(w.frames[:1], len(frame))
	if err != nil {
		return err
	}
	if n == 0 {
		return errors.New("the host does not take frames")
	}
	copy(w.frames[0].Data, frame)
	if n, err = w.tx.Tx(w.frames[:1]); err == nil && n == 0 {
		w.tx.Release(w.frames[:1])
		err = errors.New("the host does not take frames")
	}
	return err
}

// maxRecent is how many packets of each direction are kept, because ICMP errors may quote them.
const maxRecent = 64

// A recentPacket is one that an ICMP error may quote.
type recentPacket struct {
	p  *packet
	ip []byte
}

func appendRecent(list []recentPacket, p *packet, frame []byte) []recentPacket {
	if len(list) == maxRecent {
		list = append(list[:0], list[1:]...)
	}
	return append(list, recentPacket{p, frame[hal.EthernetHeaderLen:]})
}

func (r *runner) send(p *packet) error {
	s := &r.s.settings
	var frame []byte
	if p.proto == protoARP {
		op := uint16(1)
		from, to := s.remote4, p.arp.target
		if p.arp.reply {
			op, from, to = 2, p.arp.target, s.local4.Addr()
		}
		mac := s.remoteMAC
		if p.arp.hasMAC {
			mac = p.arp.mac
		}
		frame = ethernet(hal.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, s.remoteMAC, iphdr.EtherARP, arpMessage(op, mac, from, hal.MAC{}, to))
	} else {
		f := r.conversationNamed(p)
		src, dst := withDefaults(p.src, f.remote.Addr(), f.remote.Port()), withDefaults(p.dst, f.local.Addr(), r.localEndpoint(f).Port())
		next, body, err := r.transport(p, f, src, dst)
		if err != nil {
			return err
		}
		if p.proto != protoIP { // with IP the script gives all bytes after the IP header
			setChecksum(body, next, src.Addr(), dst.Addr())
		}
		if at := checksumOffset(next); p.ip.badSum && at >= 0 && at < len(body) {
			body[at] ^= 0x55
		}
		frame = r.frame(p, next, src.Addr(), dst.Addr(), body)
		r.recentScript = appendRecent(r.recentScript, p, frame)
	}
	if len(frame)-hal.EthernetHeaderLen > s.mtu {
		return fmt.Errorf("the packet has %d bytes, and the MTU is %d", len(frame)-hal.EthernetHeaderLen, s.mtu)
	}
	r.trace.packet(r.now, p, frame)
	r.stats.Received++
	return r.wire.send(frame)
}

func (r *runner) frame(p *packet, next uint8, src, dst netip.Addr, body []byte) []byte {
	s := &r.s.settings
	if src.Is4() {
		return ethernet(s.localMAC, s.remoteMAC, iphdr.EtherIPv4, ipPacket(p, next, src, dst, body))
	}
	if p.isNeighbor() && !p.ip.ttl.set {
		p = &packet{ip: ipFields{ttl: given(255)}} // RFC 4861, section 7.1
	}
	return ethernet(s.localMAC, s.remoteMAC, iphdr.EtherIPv6, ipPacket(p, next, src, dst, body))
}

// transport returns the part of a packet after the IP header.
func (r *runner) transport(p *packet, f *conversation, src, dst netip.AddrPort) (next uint8, body []byte, err error) {
	data := p.data.data
	switch p.proto {
	case protoTCP:
		a := f.translateToWire(p)
		if !p.data.set {
			off, _ := f.script.offset(p.seq.v)
			if p.flags&flagSYN != 0 {
				off = 0
			}
			data = pattern(off, int(p.size.v))
		}
		return iphdr.TCP, segment(&a, src, dst, data), nil
	case protoUDP:
		if !p.data.set {
			data = pattern(0, int(p.size.v))
		}
		return iphdr.UDP, datagram(src, dst, data), nil
	case protoIP:
		if !p.data.set {
			data = pattern(0, int(p.size.v))
		}
		return uint8(p.ip.next.v), bytes.Clone(data), nil
	}
	next = iphdr.ICMP
	if p.proto == protoICMP6 {
		next = iphdr.ICMPv6
	}
	switch {
	case p.isNeighbor():
		mac := r.s.settings.remoteMAC
		if p.icmp.hasMAC {
			mac = p.icmp.mac
		}
		return next, neighborMessage(byte(p.icmp.typ.v), neighborFlags(p.icmp.typ.v), p.icmp.target, mac), nil
	case p.isError():
		if data, err = r.quote(p, f); err != nil {
			return 0, nil, err
		}
		return next, icmpMessage(p, p.icmp.mtu.v<<p.pointerShift(), data), nil
	}
	if !p.data.set {
		data = pattern(0, int(p.size.v))
	}
	return next, icmpMessage(p, p.icmp.id.v<<16|p.icmp.seq.v&0xffff, data), nil
}

// neighborFlags returns the flags of a neighbor message. An advertisement is solicited and has the
// override flag.
func neighborFlags(typ uint32) uint32 {
	if typ == 136 {
		return 0x60000000
	}
	return 0
}

// quote returns the beginning of the packet of the host that an ICMP error is about: the last one,
// or the last one with the sequence number in the script. If the line names a conversation, the packet is of
// that conversation. If no packet has that number, quote returns the last one of any conversation with the number
// changed.
func (r *runner) quote(p *packet, f *conversation) ([]byte, error) {
	fam, named := byte(4), p.conversation != ""
	if p.proto == protoICMP6 {
		fam = 6
	}
	var last *recentPacket
	for i := len(r.recentHost) - 1; i >= 0; i-- {
		k := &r.recentHost[i]
		if k.ip[0]>>4 != fam || named && k.p.seenConversation != f || p.icmp.quote.known() && k.p.proto != protoTCP {
			continue
		}
		if !p.icmp.quote.known() || k.p.seq.v == p.icmp.quote.v {
			last = k
			break
		}
		if last == nil && k.p.seenConversation != nil { // a conversation gives the number its place on the wire
			last = k
		}
	}
	if last == nil {
		return nil, errors.New("the host has sent nothing that the message could be about")
	}
	// RFC 792 requires eight bytes behind the IP header; RFC 1812 and RFC 4443 allow more.
	q := bytes.Clone(last.ip[:min(len(last.ip), 548)])
	if p.icmp.quote.known() && last.p.seq.v != p.icmp.quote.v {
		at := iphdr.V6Len
		if fam == 4 {
			at = iphdr.V4(q).HeaderLen()
		}
		be.PutUint32(q[at+4:], last.p.seenConversation.host.toWire(p.icmp.quote.v))
	}
	return q, nil
}

// pattern returns the payload of packets whose line gives only a length. It has letters that depend
// on the offset in the stream, so a retransmitted byte is the same again.
func pattern(from uint32, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte((from+uint32(i))%26)
	}
	return b
}
