package script

import "net/netip"

// A conversation has the packets between two addresses with ports. It translates numbers: in scripts,
// sequence numbers count from the SYN of each side, and the host's timestamps from its first one.
type conversation struct {
	name          string
	local, remote netip.AddrPort // the host's port may be 0, which means unknown

	script direction // the segments of the script
	host   direction // the segments of the host
}

type direction struct {
	base          uint32 // the sequence number on the wire that scripts call 0
	syn           uint32 // the sequence number of the SYN in the script
	synSeen       bool   // there was a SYN
	synUnanswered bool   // the other side has sent nothing since the SYN
	next          uint32 // the sequence number behind the last byte that was sent, as in scripts
	tsKnown       bool   // ts is known
	ts            uint32 // the timestamp on the wire that scripts call 0
}

// toWire translates a sequence number of the script to the one on the wire.
func (s *direction) toWire(n uint32) uint32 { return s.base + n }

// toScript translates a sequence number on the wire to that of the script.
func (s *direction) toScript(wire uint32) uint32 { return wire - s.base }

// offset returns the offset in the stream of a sequence number. It is unknown before the SYN.
func (s *direction) offset(n uint32) (uint32, bool) { return n - s.syn - 1, s.synSeen }

// recordSent records a segment, which has the numbers of the script.
func (s *direction) recordSent(p *packet) {
	n := p.seq.v + p.size.v
	if p.flags&flagSYN != 0 {
		s.synSeen, s.syn = true, p.seq.v
		s.next = n + 1
	}
	if p.flags&flagFIN != 0 {
		n++
	}
	if int32(n-s.next) > 0 || !s.synSeen {
		s.next = n
	}
}

func (f *conversation) family() family {
	if f.remote.Addr().Is4() {
		return familyIPv4
	}
	return familyIPv6
}

// matches reports whether a packet of the host belongs to the conversation. The first one sets the host's
// port.
func (f *conversation) matches(p *packet) bool {
	if p.dst != f.remote || p.src.Addr() != f.local.Addr() {
		return false
	}
	if f.local.Port() == 0 {
		f.local = netip.AddrPortFrom(f.local.Addr(), p.src.Port())
	}
	return f.local == p.src
}

// translateSeen translates a segment of the host to the numbers of scripts.
func (f *conversation) translateSeen(p *packet) {
	raw := p.seq.v
	if p.flags&flagSYN != 0 && !f.host.synUnanswered { // else it is a retransmission
		f.host.base, f.host.synUnanswered = raw-f.host.syn, true
	}
	// If a segment without ACK has no connection, the reset that answers it has the sequence number
	// 0, whatever numbers the conversation has (RFC 9293, section 3.10.7.1).
	if p.flags&flagRST == 0 || raw != 0 {
		p.seq.v = f.host.toScript(raw)
	}
	if p.flags&flagACK != 0 {
		p.ack.v = f.script.toScript(p.ack.v)
	}
	for i := range p.options {
		o := &p.options[i]
		for j := range o.blocks {
			o.blocks[j][0].v = f.script.toScript(o.blocks[j][0].v)
			o.blocks[j][1].v = f.script.toScript(o.blocks[j][1].v)
		}
		if o.kind == optTimestamp {
			if !f.host.tsKnown {
				f.host.tsKnown, f.host.ts = true, o.val.v
			}
			o.val.v -= f.host.ts
		}
	}
	if p.flags&flagRST == 0 {
		f.host.recordSent(p)
	}
}

// translateToWire returns a copy of a segment of the script with the numbers on the wire.
func (f *conversation) translateToWire(p *packet) packet {
	a := *p
	f.host.synUnanswered = false
	if p.flags&flagRST == 0 {
		f.script.recordSent(p)
	}
	a.seq.v = f.script.toWire(p.seq.v)
	switch {
	case p.ack.set:
		a.ack.v = f.host.toWire(p.ack.v)
	case p.flags&flagACK != 0:
		a.ack.v = f.host.toWire(f.host.next)
	}
	a.options = make([]option, len(p.options))
	for i, o := range p.options {
		blocks := o.blocks
		o.blocks = nil
		for _, b := range blocks {
			o.blocks = append(o.blocks, [2]num{given(f.host.toWire(b[0].v)), given(f.host.toWire(b[1].v))})
		}
		if o.kind == optTimestamp && f.host.tsKnown {
			o.ecr.v += f.host.ts
		}
		a.options[i] = o
	}
	return a
}

// newConversation returns the conversation of a declaration. The settings have the missing values.
func (r *runner) newConversation(d *conversationLine) *conversation {
	s := &r.s.settings
	f := &conversation{name: d.name, local: d.local, remote: d.remote}
	fam := s.family
	for _, a := range []netip.Addr{d.local.Addr(), d.remote.Addr()} {
		if a.IsValid() && !a.IsUnspecified() {
			fam = familyIPv6
			if a.Is4() {
				fam = familyIPv4
			}
		}
	}
	f.local = withDefaults(f.local, s.local(fam), 0)
	f.remote = withDefaults(f.remote, s.remote(fam), s.remotePort)
	f.script.base = d.isn.or(s.isn)
	f.host.syn = r.s.firstSYNSeq(d.name)
	return f
}

// withDefaults returns a, with addr and port where it has none.
func withDefaults(a netip.AddrPort, addr netip.Addr, port uint16) netip.AddrPort {
	if a.Addr().IsValid() && !a.Addr().IsUnspecified() {
		addr = a.Addr()
	}
	if a.Port() != 0 {
		port = a.Port()
	}
	return netip.AddrPortFrom(addr, port)
}

// firstSYNSeq returns the sequence number that the script gives to the host's SYN of a conversation.
func (s *Script) firstSYNSeq(name string) uint32 {
	for i := range s.steps {
		p := s.steps[i].packet
		if p != nil && !p.in && p.proto == protoTCP && p.conversation == name && p.flags&flagSYN != 0 {
			return p.seq.or(0)
		}
	}
	return 0
}

func (r *runner) conversationNamed(p *packet) *conversation {
	name, fam := p.conversation, familyIPv4
	switch {
	case p.proto == protoICMP6 && name == "":
		fam = familyIPv6
	case p.proto != protoICMP || name != "":
		return r.conversations[r.named[name]]
	}
	for _, f := range r.conversations {
		if f.family() == fam {
			return f
		}
	}
	s := &r.s.settings
	return &conversation{local: withDefaults(netip.AddrPort{}, s.local(fam), 0), remote: withDefaults(netip.AddrPort{}, s.remote(fam), 0)}
}

// localEndpoint returns the host's address and port. If the port is unknown, it is set to the
// default, because a packet to the host needs one.
func (r *runner) localEndpoint(f *conversation) netip.AddrPort {
	if f.local.Port() == 0 {
		f.local = netip.AddrPortFrom(f.local.Addr(), r.s.settings.localPort)
	}
	return f.local
}
