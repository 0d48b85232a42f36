package gateway

import (
	"context"
	"errors"
	"math"
	"net"
	"net/netip"
	"strings"

	dns "golang.org/x/net/dns/dnsmessage"
)

// The longest replies by UDP, in bytes: without EDNS, and with it (RFC 6891). The latter needs no fragments.
const (
	maxPlainReply = 512
	maxEDNSReply  = 1232
)

// badVersion is the extended code for an unknown version of EDNS.
const badVersion dns.RCode = 16

// replyTo returns the reply to a message of a guest, or nil if it gets none.
func (s *server) replyTo(ctx context.Context, guest netip.Addr, query []byte, udp bool) []byte {
	var p dns.Parser
	h, err := p.Start(query)
	if err != nil || h.Response {
		return nil
	}
	// Without "recursion available" Go's resolver takes an empty answer for an error.
	m := dns.Message{Header: dns.Header{ID: h.ID, OpCode: h.OpCode, Response: true, RecursionDesired: h.RecursionDesired, RecursionAvailable: true}}
	q, opt, err := parseQuery(&p)
	var code dns.RCode
	switch {
	case err != nil:
		code = dns.RCodeFormatError
	case opt.TTL>>16&0xff != 0:
		code = badVersion
	case h.OpCode != 0 || q.Class != dns.ClassINET:
		code = dns.RCodeNotImplemented
	default:
		m.Answers, code = s.answer(ctx, guest, q)
	}
	if m.RCode = code & 0xf; err == nil {
		m.Questions = []dns.Question{q}
	}
	limit := maxPlainReply
	if opt.Type == dns.TypeOPT {
		limit = min(max(int(opt.Class), maxPlainReply), maxEDNSReply)
		opt.SetEDNS0(maxEDNSReply, code, false) // never fails
		m.Additionals = []dns.Resource{{Header: opt, Body: &dns.OPTResource{}}}
	}
	if !udp {
		limit = math.MaxUint16
	}
	for {
		reply, err := m.Pack() // compresses names
		switch {
		case err == nil && len(reply) <= limit:
			return reply
		case len(m.Answers) == 0:
			return nil
		case err != nil:
			m.Answers, m.RCode = nil, dns.RCodeServerFailure
		default: // some records stay, for clients that do not ask again by TCP
			m.Answers, m.Truncated = m.Answers[:len(m.Answers)*limit/len(reply)], true
		}
	}
}

// parseQuery returns the only question of a query, and the header of its record of EDNS if it has one.
func parseQuery(p *dns.Parser) (q dns.Question, opt dns.ResourceHeader, err error) {
	if q, err = p.Question(); err != nil {
		return q, opt, err
	}
	if p.SkipQuestion() != dns.ErrSectionDone {
		return q, opt, errors.New("several questions")
	}
	for err = errors.Join(p.SkipAllAnswers(), p.SkipAllAuthorities()); err == nil; err = p.SkipAdditional() {
		if h, err := p.AdditionalHeader(); err == nil && h.Type == dns.TypeOPT {
			return q, h, nil
		}
	}
	if err == dns.ErrSectionDone {
		err = nil
	}
	return q, opt, err
}

// answer returns the records for a question. They have a lifetime of 0, so the next lookup asks again. A name that lacks
// the type gets no records and no error: musl fails its whole lookup after an NXDOMAIN for AAAA.
func (s *server) answer(ctx context.Context, guest netip.Addr, q dns.Question) (records []dns.Resource, code dns.RCode) {
	name := strings.TrimSuffix(q.Name.String(), ".")
	if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' || r == '%' }) {
		return nil, dns.RCodeNameError // so that a program can print every name, and no resolver takes ::1%.example for an address
	}
	name = strings.ToLower(name)
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	add := func(b dns.ResourceBody) {
		records = append(records, dns.Resource{Header: dns.ResourceHeader{Name: q.Name, Class: q.Class}, Body: b})
	}
	if q.Type != dns.TypeA && q.Type != dns.TypeAAAA {
		if s.Lookup != nil {
			return nil, dns.RCodeSuccess
		}
		// The resolver reports a missing type as a missing name.
		if err := s.lookupOther(ctx, q.Type, name+".", add); err != nil && !isNotFound(err) {
			return nil, dns.RCodeServerFailure
		}
		return records, dns.RCodeSuccess
	}
	addrs, err := s.lookupAddrs(ctx, guest, name)
	if errors.Is(err, ErrDenied) || isNotFound(err) {
		return nil, dns.RCodeNameError
	} else if err != nil {
		return nil, dns.RCodeServerFailure
	}
	for _, a := range addrs {
		switch a = a.Unmap(); {
		case q.Type == dns.TypeA && a.Is4():
			add(&dns.AResource{A: a.As4()})
		case q.Type == dns.TypeAAAA && a.Is6():
			add(&dns.AAAAResource{AAAA: a.As16()})
		}
	}
	return records, dns.RCodeSuccess
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && e.IsNotFound
}

// lookupAddrs returns the addresses of both families. Only that tells a missing name from a missing family.
func (s *server) lookupAddrs(ctx context.Context, guest netip.Addr, name string) ([]netip.Addr, error) {
	switch {
	case name == LoopbackName && s.Loopback:
		return []netip.Addr{loopbackAddr}, nil
	case name == LoopbackName:
		return nil, ErrDenied
	case s.Lookup != nil:
		return s.Lookup(ctx, guest, name)
	case strings.Contains(name, "."):
		name += "." // the machine's search list completes single labels only, so guests need no list
	}
	return s.resolver.LookupNetIP(ctx, "ip", name)
}

// lookupOther adds the records of the types that programs need beside addresses. Those of HTTPS are not among them: they
// would bring encrypted ClientHellos, which hide the name from Flow.Peek.
func (s *server) lookupOther(ctx context.Context, t dns.Type, name string, add func(dns.ResourceBody)) error {
	nameOf := func(text string) dns.Name {
		n, _ := dns.NewName(text) // Pack refuses an empty one
		return n
	}
	switch t {
	case dns.TypeMX:
		list, err := s.resolver.LookupMX(ctx, name)
		for _, r := range list {
			add(&dns.MXResource{Pref: r.Pref, MX: nameOf(r.Host)})
		}
		return err
	case dns.TypeSRV:
		_, list, err := s.resolver.LookupSRV(ctx, "", "", name)
		for _, r := range list {
			add(&dns.SRVResource{Priority: r.Priority, Weight: r.Weight, Port: r.Port, Target: nameOf(r.Target)})
		}
		return err
	case dns.TypeTXT:
		list, err := s.resolver.LookupTXT(ctx, name)
		for _, text := range list { // the resolver has joined the strings of a record, which have 255 bytes at most
			var r dns.TXTResource
			for ; len(text) > 255; text = text[255:] {
				r.TXT = append(r.TXT, text[:255])
			}
			r.TXT = append(r.TXT, text)
			add(&r)
		}
		return err
	}
	return nil
}
