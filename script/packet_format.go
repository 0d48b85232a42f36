package script

import (
	"fmt"
	"net/netip"
	"strings"
)

// String returns the packet in the language of scripts.
func (p *packet) String() string {
	b := &strings.Builder{}
	b.WriteString(p.proto.String())
	name := p.conversation
	if p.seenConversation != nil {
		name = p.seenConversation.name
	}
	if name != "" {
		b.WriteString(" " + name)
	}
	if p.in {
		b.WriteString(" <")
	} else {
		b.WriteString(" >")
	}
	switch p.proto {
	case protoTCP:
		p.writeTCP(b)
	case protoICMP, protoICMP6:
		p.writeICMP(b)
	case protoARP:
		what := "request"
		if p.arp.reply {
			what = "reply"
		}
		fmt.Fprintf(b, " %s %v", what, p.arp.target)
		if p.arp.hasMAC {
			fmt.Fprintf(b, " %v", p.arp.mac)
		}
	case protoUDP:
		writeNum(b, "len", p.size)
	case protoIP:
		writeNum(b, "proto", p.ip.next)
		writeNum(b, "len", p.size)
	}
	p.writeTail(b)
	return b.String()
}

func (n num) String() string {
	if n.any {
		return "any"
	}
	return fmt.Sprint(n.v)
}

func writeNum(b *strings.Builder, name string, n num) {
	if n.set {
		fmt.Fprintf(b, " %s %v", name, n)
	}
}

func (p *packet) writeTCP(b *strings.Builder) {
	flags := flagText(p.flags)
	if p.flagsAny {
		flags = "any"
	}
	fmt.Fprintf(b, " %s seq %v(%v)", flags, p.seq, p.size)
	writeNum(b, "ack", p.ack)
	writeNum(b, "win", p.win)
	writeNum(b, "urg", p.urg)
	if p.hasOptions {
		fmt.Fprintf(b, " <%s>", optionText(p.options))
	}
}

func optionText(os []option) string {
	var list []string
	for _, o := range os {
		list = append(list, o.String())
	}
	return strings.Join(list, ", ")
}

func (o option) String() string {
	switch o.kind {
	case optEnd:
		return "eol"
	case optNop:
		return "nop"
	case optMSS:
		return fmt.Sprintf("mss %v", o.v)
	case optScale:
		return fmt.Sprintf("wscale %v", o.v)
	case optSACKOK:
		return "sackOK"
	case optSACK:
		text := "sack"
		for _, b := range o.blocks {
			text += fmt.Sprintf(" %v:%v", b[0], b[1])
		}
		return text
	case optTimestamp:
		return fmt.Sprintf("TS val %v ecr %v", o.val, o.ecr)
	}
	return fmt.Sprintf("opt %d %s", o.kind, hexText(o.raw))
}

func (p *packet) writeICMP(b *strings.Builder) {
	m := messageOf(p.proto, p.icmp.typ.v, p.icmp.code.v)
	if m == nil || p.icmp.typ.any || p.icmp.code.any {
		fmt.Fprintf(b, " type %v code %v", p.icmp.typ, p.icmp.code)
		m = &message{}
	} else {
		b.WriteString(" " + m.name)
	}
	if p.isNeighbor() {
		fmt.Fprintf(b, " %v", p.icmp.target)
		if p.icmp.hasMAC {
			fmt.Fprintf(b, " %v", p.icmp.mac)
		}
		return
	}
	writeNum(b, "id", p.icmp.id)
	writeNum(b, "seq", p.icmp.seq)
	if m.field != "" {
		writeNum(b, m.field, p.icmp.mtu)
	}
	if p.icmp.quote.set {
		fmt.Fprintf(b, " [seq %v]", p.icmp.quote)
	}
	if p.isEcho() || m.name == "" {
		writeNum(b, "len", p.size)
	}
}

// maxShown is how many bytes of a payload are shown.
const maxShown = 48

func (p *packet) writeTail(b *strings.Builder) {
	writeNum(b, "ttl", p.ip.ttl)
	writeNum(b, "tos", p.ip.tos)
	if p.ip.df.set {
		b.WriteString([]string{" nodf", " df"}[p.ip.df.v&1])
	}
	if p.ip.frag.set {
		fmt.Fprintf(b, " frag %v%s", p.ip.frag, []string{"", "+"}[p.ip.more.v&1])
	}
	if p.ip.badSum {
		b.WriteString(" badsum")
	}
	writeAddr(b, "from", p.src)
	writeAddr(b, "to", p.dst)
	switch n := len(p.data.data); {
	case n == 0 || p.isError():
	case n > maxShown: // in a comment, so that the line is valid in a script
		b.WriteString(" // " + dataText(p.data.data))
	default:
		b.WriteString(" " + dataText(p.data.data))
	}
}

// dataText returns bytes in the language of scripts. Long data is shortened.
func dataText(data []byte) string {
	more := ""
	if len(data) > maxShown {
		more = fmt.Sprintf("… of %d", len(data))
		data = data[:maxShown]
	}
	for _, c := range data {
		if c < ' ' || c > '~' {
			return hexText(data) + more
		}
	}
	return fmt.Sprintf("%q%s", data, more)
}

func writeAddr(b *strings.Builder, name string, a netip.AddrPort) {
	switch {
	case !a.Addr().IsValid():
	case a.Port() == 0:
		fmt.Fprintf(b, " %s %v", name, a.Addr())
	default:
		fmt.Fprintf(b, " %s %v", name, a)
	}
}
