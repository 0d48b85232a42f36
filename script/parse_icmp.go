package script

import (
	"net/netip"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
)

// A message is a kind of ICMP message with a name.
type message struct {
	proto     protocol
	name      string // in scripts
	typ, code uint32
	field     string // the meaning of its second word: "mtu", "ptr" or ""
}

// messages are the kinds with names (RFC 792, RFC 1191, RFC 1812; RFC 4443, RFC 4861).
var messages = []message{
	{protoICMP, "echo request", 8, 0, ""},
	{protoICMP, "echo reply", 0, 0, ""},
	{protoICMP, "unreachable net", 3, 0, ""},
	{protoICMP, "unreachable host", 3, 1, ""},
	{protoICMP, "unreachable protocol", 3, 2, ""},
	{protoICMP, "unreachable port", 3, 3, ""},
	{protoICMP, "unreachable frag_needed", 3, 4, "mtu"},
	{protoICMP, "unreachable source_route", 3, 5, ""},
	{protoICMP, "unreachable net_admin", 3, 9, ""},
	{protoICMP, "unreachable host_admin", 3, 10, ""},
	{protoICMP, "unreachable admin", 3, 13, ""},
	{protoICMP, "source_quench", 4, 0, ""},
	{protoICMP, "time_exceeded ttl", 11, 0, ""},
	{protoICMP, "time_exceeded reassembly", 11, 1, ""},
	{protoICMP, "parameter_problem", 12, 0, "ptr"},
	{protoICMP6, "echo request", 128, 0, ""},
	{protoICMP6, "echo reply", 129, 0, ""},
	{protoICMP6, "unreachable no_route", 1, 0, ""},
	{protoICMP6, "unreachable admin", 1, 1, ""},
	{protoICMP6, "unreachable address", 1, 3, ""},
	{protoICMP6, "unreachable port", 1, 4, ""},
	{protoICMP6, "packet_too_big", 2, 0, "mtu"},
	{protoICMP6, "time_exceeded hop_limit", 3, 0, ""},
	{protoICMP6, "time_exceeded reassembly", 3, 1, ""},
	{protoICMP6, "parameter_problem header", 4, 0, "ptr"},
	{protoICMP6, "parameter_problem next_header", 4, 1, "ptr"},
	{protoICMP6, "parameter_problem option", 4, 2, "ptr"},
	{protoICMP6, "solicitation", 135, 0, ""},
	{protoICMP6, "advertisement", 136, 0, ""},
}

// messageOf returns the message of a type and code, or nil if it has no name.
func messageOf(p protocol, typ, code uint32) *message {
	for i := range messages {
		if m := &messages[i]; m.proto == p && m.typ == typ && m.code == code {
			return m
		}
	}
	return nil
}

func (p *packet) isEcho() bool {
	t := p.icmp.typ
	return t.known() && (p.proto == protoICMP && (t.v == 0 || t.v == 8) || p.proto == protoICMP6 && (t.v == 128 || t.v == 129))
}

// isError reports whether a message is an ICMP error, which quotes a packet.
func (p *packet) isError() bool {
	t := p.icmp.typ.v
	return p.proto == protoICMP && (t == 3 || t == 4 || t == 11 || t == 12) || p.proto == protoICMP6 && t < 128
}

// pointerShift returns by how many bits the second word of a message is shifted: the pointer of a
// parameter problem of IPv4 is its first byte (RFC 792); other values are at its end.
func (p *packet) pointerShift() uint32 {
	if p.proto == protoICMP && p.icmp.typ.v == 12 {
		return 24
	}
	return 0
}

func (p *packet) isNeighbor() bool {
	return p.proto == protoICMP6 && (p.icmp.typ.v == 135 || p.icmp.typ.v == 136)
}

// parseICMP parses the fields after the direction:
//
//	echo request|reply id N seq N [len N]
//	NAME [mtu N | ptr N] [[seq N]]
//	type N code N [len N]
//	solicitation|advertisement ADDR [MAC]
func (p *packet) parseICMP(c *cursor) {
	at := c.at()
	if c.acceptWord("type") {
		p.icmp.typ = c.number("type", 8)
		p.icmp.code = p.field(c, "code", 8)
	} else {
		p.parseMessage(c, at)
	}
	switch {
	case p.isEcho():
		if c.acceptWord("id") {
			p.icmp.id = c.number("id", 16)
		}
		if c.acceptWord("seq") {
			p.icmp.seq = c.number("seq", 16)
		}
	case p.isNeighbor():
		p.icmp.target, p.icmp.mac, p.icmp.hasMAC = c.neighbor()
	case c.acceptWord("mtu"), c.acceptWord("ptr"):
		p.icmp.mtu = c.number("mtu", 32)
	}
	if p.isError() && c.accept("[") {
		p.icmp.quote = p.field(c, "seq", 32)
		c.expect("]")
	}
	if c.acceptWord("len") {
		p.size = c.number("the length", 16)
	}
}

func (p *packet) parseMessage(c *cursor, at int) {
	var names []string
	for _, m := range messages {
		if m.proto != p.proto {
			continue
		}
		names = append(names, m.name)
		from := c.at()
		first, second, two := strings.Cut(m.name, " ")
		if c.acceptWord(first) && (!two || c.acceptWord(second)) {
			p.icmp.typ, p.icmp.code = given(m.typ), given(m.code)
			p.icmp.typ.at, p.icmp.code.at = at, at
			return
		}
		c.pos = from
	}
	c.fail(at, "expected a message: %s, or type N code N%s", strings.Join(names, ", "), c.foundInstead())
}

// parseARP parses request ADDR [MAC], or reply ADDR [MAC].
func (p *packet) parseARP(c *cursor) {
	at := c.at()
	switch w := c.expectWord("request or reply"); w {
	case "request":
	case "reply":
		p.arp.reply = true
	default:
		c.fail(at, "expected request or reply, not %q", w)
	}
	p.arp.target, p.arp.mac, p.arp.hasMAC = c.neighbor()
}

// neighbor parses an address, and the link address if one follows.
func (c *cursor) neighbor() (a netip.Addr, mac hal.MAC, ok bool) {
	at := c.at()
	text := c.takeWhile(func(b byte) bool { return isWord(b) || b == '.' || b == ':' })
	a, err := netip.ParseAddr(text)
	if err != nil {
		c.pos = at
		c.fail(at, "expected an address%s", c.foundInstead())
	}
	at = c.at()
	next := c.takeWhile(isLinkAddress)
	c.pos = at
	if strings.Count(next, ":") < 5 {
		return a, mac, false
	}
	return a, c.mac(), true
}

// isLinkAddress reports whether a link address can have a byte.
func isLinkAddress(b byte) bool { return isWord(b) || b == ':' }

// mac parses a link address, such as 02:00:00:00:00:01.
func (c *cursor) mac() hal.MAC {
	at := c.at()
	m, err := hal.ParseMAC(c.takeWhile(isLinkAddress))
	if err != nil {
		c.fail(at, "expected a MAC address, such as 02:00:00:00:00:02")
	}
	return m
}
