package script

import (
	"bytes"
	"fmt"
	"net/netip"
)

// A mismatch is a difference between a line of a script and the packet of the host.
type mismatch struct {
	at  int
	msg string
}

func newMismatch(at int, what string, want, seen any) *mismatch {
	return &mismatch{at, fmt.Sprintf("%s differs: expected %v, seen %v", what, want, seen)}
}

// match compares a packet of the host with one of the script, of conversation f. Fields that the script
// does not give are not compared.
func (p *packet) match(seen *packet, f *conversation) *mismatch {
	if seen.ip.badSum {
		return &mismatch{p.at, "its checksum is wrong"}
	}
	if p.proto != seen.proto {
		return newMismatch(p.at, "the protocol", p.proto, seen.proto)
	}
	if p.proto != protoARP {
		if m := p.matchEnds(seen, f); m != nil {
			return m
		}
	}
	var m *mismatch
	switch p.proto {
	case protoTCP:
		m = p.matchTCP(seen)
	case protoICMP, protoICMP6:
		m = p.matchICMP(seen)
	case protoARP:
		m = p.matchARP(seen)
	case protoIP:
		m = matchNum("the protocol", p.ip.next, seen.ip.next)
	}
	if m == nil {
		m = p.matchTail(seen)
	}
	return m
}

func matchNum(what string, want, seen num) *mismatch {
	if want.known() && (!seen.set || want.v != seen.v) {
		if !seen.set {
			return newMismatch(want.at, what, want, "none")
		}
		return newMismatch(want.at, what, want, seen)
	}
	return nil
}

// firstMismatch returns the first difference that is not nil.
func firstMismatch(ms ...*mismatch) *mismatch {
	for _, m := range ms {
		if m != nil {
			return m
		}
	}
	return nil
}

// matchEnds compares addresses and ports with those in the script, or else with those of the conversation.
func (p *packet) matchEnds(seen *packet, f *conversation) *mismatch {
	src, dst := seen.src, seen.dst
	if p.proto == protoTCP || p.proto == protoUDP {
		if seen.seenConversation != f {
			return &mismatch{p.at, fmt.Sprintf("it belongs to another flow than the one from %v to %v", f.local, f.remote)}
		}
		src, dst = f.local, f.remote
	}
	for _, end := range []struct {
		what                         string
		scripted, conversation, seen netip.AddrPort
	}{
		{"where it is from", p.src, f.local, src}, {"where it goes to", p.dst, f.remote, dst},
	} {
		want := end.scripted
		if !want.Addr().IsValid() {
			want = end.conversation
		}
		if want.Port() == 0 || end.seen.Port() == 0 { // ICMP has none
			want, end.seen = netip.AddrPortFrom(want.Addr(), 0), netip.AddrPortFrom(end.seen.Addr(), 0)
		}
		if want != end.seen {
			return newMismatch(p.at, end.what, want, end.seen)
		}
	}
	return nil
}

func (p *packet) matchTCP(seen *packet) *mismatch {
	if !p.flagsAny && p.flags != seen.flags {
		return newMismatch(p.flagsAt, "the set of flags", flagText(p.flags), flagText(seen.flags))
	}
	if m := firstMismatch(
		matchNum("seq", p.seq, seen.seq), matchNum("the length", p.size, seen.size), matchNum("ack", p.ack, seen.ack),
		matchNum("win", p.win, seen.win), matchNum("urg", p.urg, seen.urg),
	); m != nil || !p.hasOptions {
		return m
	}
	return p.matchOptions(seen)
}

// matchOptions compares the lists of options without padding.
func (p *packet) matchOptions(seen *packet) *mismatch {
	want, have := withoutPadding(p.options), withoutPadding(seen.options)
	for i, o := range want {
		if i >= len(have) {
			return &mismatch{o.at, fmt.Sprintf("the option %v is missing", o)}
		}
		if !o.equals(have[i]) {
			return newMismatch(o.at, "the option", o, have[i])
		}
	}
	if len(have) > len(want) {
		at := p.at
		if len(p.options) > 0 {
			at = p.options[len(p.options)-1].at
		}
		return &mismatch{at, fmt.Sprintf("there is the option %v, which the script does not say", have[len(want)])}
	}
	return nil
}

func withoutPadding(os []option) (rest []option) {
	for _, o := range os {
		if o.kind != optNop && o.kind != optEnd {
			rest = append(rest, o)
		}
	}
	return rest
}

func (o option) equals(seen option) bool {
	if o.kind != seen.kind || len(o.blocks) != len(seen.blocks) || !bytes.Equal(o.raw, seen.raw) {
		return false
	}
	same := func(a, b num) bool { return !a.known() || a.v == b.v }
	for i, b := range o.blocks {
		if !same(b[0], seen.blocks[i][0]) || !same(b[1], seen.blocks[i][1]) {
			return false
		}
	}
	return same(o.v, seen.v) && same(o.val, seen.val) && same(o.ecr, seen.ecr)
}

func (p *packet) matchICMP(seen *packet) *mismatch {
	name := func(q *packet) string {
		if m := messageOf(q.proto, q.icmp.typ.v, q.icmp.code.v); m != nil {
			return m.name
		}
		return fmt.Sprintf("type %v code %v", q.icmp.typ, q.icmp.code)
	}
	if p.icmp.typ.known() && p.icmp.typ.v != seen.icmp.typ.v || p.icmp.code.known() && p.icmp.code.v != seen.icmp.code.v {
		return newMismatch(p.icmp.typ.at, "the message", name(p), name(seen))
	}
	if p.isNeighbor() && p.icmp.target != seen.icmp.target {
		return newMismatch(p.at, "the address", p.icmp.target, seen.icmp.target)
	}
	if seen.quoteErr != "" {
		return &mismatch{p.at, seen.quoteErr}
	}
	if p.icmp.hasMAC && p.icmp.mac != seen.icmp.mac {
		return newMismatch(p.at, "the MAC address", p.icmp.mac, seen.icmp.mac)
	}
	return firstMismatch(
		matchNum("id", p.icmp.id, seen.icmp.id), matchNum("seq", p.icmp.seq, seen.icmp.seq),
		matchNum("mtu", p.icmp.mtu, seen.icmp.mtu), matchNum("the quoted seq", p.icmp.quote, seen.icmp.quote),
	)
}

func (p *packet) matchARP(seen *packet) *mismatch {
	switch {
	case p.arp.reply != seen.arp.reply:
		return &mismatch{p.at, "one is a request, the other a reply"}
	case p.arp.target != seen.arp.target:
		return newMismatch(p.at, "the address", p.arp.target, seen.arp.target)
	case p.arp.hasMAC && p.arp.mac != seen.arp.mac:
		return newMismatch(p.at, "the MAC address", p.arp.mac, seen.arp.mac)
	}
	return nil
}

// matchTail compares the fields that packets of all protocols have.
func (p *packet) matchTail(seen *packet) *mismatch {
	if m := firstMismatch(
		matchNum("the length", p.size, seen.size), matchNum("ttl", p.ip.ttl, seen.ip.ttl), matchNum("tos", p.ip.tos, seen.ip.tos),
		matchNum("df", p.ip.df, seen.ip.df), matchNum("the fragment", p.ip.frag, seen.ip.frag), matchNum("more fragments", p.ip.more, seen.ip.more),
	); m != nil {
		return m
	}
	if p.data.set && !bytes.Equal(p.data.data, seen.data.data) {
		at := 0
		for at < len(p.data.data) && at < len(seen.data.data) && p.data.data[at] == seen.data.data[at] {
			at++
		}
		return &mismatch{p.data.at, fmt.Sprintf("the bytes differ from number %d on: expected %s, seen %s", at, dataText(p.data.data[at:]), dataText(seen.data.data[min(at, len(seen.data.data)):]))}
	}
	return nil
}
