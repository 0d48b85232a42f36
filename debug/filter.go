package debug

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A filter reports whether a packet is selected.
type filter func(offload.Headers) bool

// maxFilter is the length of the longest filter, in bytes. It bounds the parser's recursion, and the time for each packet.
const maxFilter = 1024

// protocols are the words of a filter that have no value.
var protocols = map[string]filter{
	"arp":   func(h offload.Headers) bool { return h.EtherType == iphdr.EtherARP },
	"ip":    func(h offload.Headers) bool { return h.Version == 4 },
	"ip6":   func(h offload.Headers) bool { return h.Version == 6 },
	"icmp":  func(h offload.Headers) bool { return h.Version == 4 && h.Proto == iphdr.ICMP },
	"icmp6": func(h offload.Headers) bool { return h.Version == 6 && h.Proto == iphdr.ICMPv6 },
	"tcp":   func(h offload.Headers) bool { return h.Proto == iphdr.TCP },
	"udp":   func(h offload.Headers) bool { return h.Proto == iphdr.UDP },
}

// headersOf returns what filters read of a frame, which may be malformed. As for tcpdump, ARP has addresses too.
func headersOf(frame []byte) offload.Headers {
	h, _ := offload.Parse(frame)
	if arp := frame[h.L3:]; h.EtherType == iphdr.EtherARP && len(arp) >= 28 {
		h.Src, h.Dst = netip.AddrFrom4([4]byte(arp[14:])), netip.AddrFrom4([4]byte(arp[24:]))
	}
	return h
}

// parseFilter reads the part of pcap-filter(7) that [Dump] describes.
func parseFilter(text string) (filter, error) {
	if len(text) > maxFilter {
		return nil, fmt.Errorf("longer than %d bytes", maxFilter)
	}
	spaced := strings.NewReplacer("(", " ( ", ")", " ) ", "!", " not ", "&&", " and ", "||", " or ")
	p := parser{words: strings.Fields(spaced.Replace(strings.ToLower(text))), kind: "host"}
	if len(p.words) == 0 {
		return func(offload.Headers) bool { return true }, nil
	}
	return p.expression("")
}

type parser struct {
	words []string // those not read yet

	// The qualifiers of the last value: "tcp dst port 80 or 443" has them once.
	protocol   filter // nil: any
	side, kind string
}

// peek returns the next word, or "" at the end.
func (p *parser) peek() string {
	if len(p.words) == 0 {
		return ""
	}
	return p.words[0]
}

func (p *parser) next() string {
	word := p.peek()
	p.words = p.words[min(1, len(p.words)):]
	return word
}

// expression reads terms and then the word end. As in tcpdump, "and" binds no more than "or".
func (p *parser) expression(end string) (filter, error) {
	f, err := p.term()
	for err == nil {
		left, right := f, filter(nil)
		switch word := p.next(); word {
		case end:
			return f, nil
		case "and":
			f = func(h offload.Headers) bool { return left(h) && right(h) }
		case "or":
			f = func(h offload.Headers) bool { return left(h) || right(h) }
		case "":
			return nil, errors.New(`a ")" is missing`)
		default:
			return nil, fmt.Errorf(`want "and" or "or" before %q`, word)
		}
		right, err = p.term()
	}
	return nil, err
}

func (p *parser) term() (filter, error) {
	word := p.next()
	protocol := protocols[word]
	if protocol != nil {
		if !isSide(p.peek()) && !isKind(p.peek()) {
			return protocol, nil
		}
		word = p.next() // as in "tcp port 80"
	}
	switch {
	case word == "(":
		return p.expression(")")
	case word == "not":
		f, err := p.term()
		return func(h offload.Headers) bool { return !f(h) }, err
	case isSide(word):
		p.protocol, p.side, p.kind, word = protocol, word, "host", p.next()
	case isKind(word):
		p.protocol, p.side = protocol, ""
	}
	if isKind(word) {
		p.kind, word = word, p.next()
	}
	f, err := p.value(word)
	if protocol = p.protocol; protocol == nil {
		return f, err
	}
	return func(h offload.Headers) bool { return protocol(h) && f(h) }, err
}

func isSide(word string) bool { return word == "src" || word == "dst" }
func isKind(word string) bool { return word == "host" || word == "net" || word == "port" }

// value returns the filter of a port, an address or a prefix.
func (p *parser) value(word string) (filter, error) {
	src, dst := p.side != "dst", p.side != "src"
	if port, err := strconv.ParseUint(word, 10, 16); err == nil && p.kind == "port" {
		return func(h offload.Headers) bool {
			return (h.Proto == iphdr.TCP || h.Proto == iphdr.UDP) && !h.Fragment &&
				(src && h.SrcPort == uint16(port) || dst && h.DstPort == uint16(port))
		}, nil
	}
	prefix, err := netip.ParsePrefix(word)
	if a, notAddr := netip.ParseAddr(word); notAddr == nil {
		prefix, err = a.Prefix(a.BitLen())
	}
	if err != nil || p.kind == "port" {
		return nil, fmt.Errorf("at %q: want [src|dst] host ADDRESS, net PREFIX or port NUMBER, or tcp, udp, icmp, icmp6, arp, ip or ip6", word)
	}
	return func(h offload.Headers) bool { return src && prefix.Contains(h.Src) || dst && prefix.Contains(h.Dst) }, nil
}
