package gateway

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	dns "golang.org/x/net/dns/dnsmessage"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/core"
)

// query returns a message. With a size it has EDNS.
func query(name string, t dns.Type, size int, change ...func(*dns.Message)) []byte {
	m := dns.Message{Header: dns.Header{ID: 7}, Questions: []dns.Question{{Name: dns.MustNewName(name), Type: t, Class: dns.ClassINET}}}
	if size > 0 {
		m.Additionals = []dns.Resource{{Body: &dns.OPTResource{}}}
		m.Additionals[0].Header.SetEDNS0(size, 0, false)
	}
	for _, f := range change {
		f(&m)
	}
	return must(m.Pack())
}

func unpack(t *testing.T, b []byte) (m dns.Message) {
	t.Helper()
	masked, _ := maskDots(b)
	if err := m.Unpack(masked); err != nil || !m.Response || !m.RecursionAvailable {
		t.Fatalf("the reply %x: %v", b, err)
	}
	return m
}

var nameServer = &server{Gateway: Gateway{Timeout: testTimeout, Lookup: func(_ context.Context, _ netip.Addr, name string) ([]netip.Addr, error) {
	switch name {
	case "missing.example":
		return nil, &net.DNSError{IsNotFound: true}
	case "denied.example":
		return nil, ErrDenied
	case "failing.example":
		return nil, io.EOF
	}
	return []netip.Addr{netip.MustParseAddr("::ffff:198.51.100.7")}, nil
}}}

func TestDNSReplies(t *testing.T) {
	const typeHTTPS = 65
	for what, c := range map[string]struct {
		query   []byte
		code    dns.RCode
		records int
	}{
		"an address":     {query("www.example.", dns.TypeA, 0), dns.RCodeSuccess, 1},
		"no AAAA":        {query("www.example.", dns.TypeAAAA, 1232), dns.RCodeSuccess, 0},
		"HTTPS":          {query("failing.example.", typeHTTPS, 0), dns.RCodeSuccess, 0},
		"missing":        {query("missing.example.", dns.TypeA, 0), dns.RCodeNameError, 0},
		"denied":         {query("DeNiEd.Example.", dns.TypeA, 0), dns.RCodeNameError, 0},
		"failing":        {query("failing.example.", dns.TypeA, 0), dns.RCodeServerFailure, 0},
		"a line feed":    {query("a\nb.example.", dns.TypeA, 0), dns.RCodeNameError, 0},
		"with a zone":    {query("::1%.example.", dns.TypeA, 0), dns.RCodeNameError, 0},
		"cut off":        {query("www.example.", dns.TypeA, 0)[:20], dns.RCodeFormatError, 0},
		"two questions":  {query("a.", dns.TypeA, 0, func(m *dns.Message) { m.Questions = append(m.Questions, m.Questions...) }), dns.RCodeFormatError, 0},
		"an update":      {query("a.", dns.TypeA, 0, func(m *dns.Message) { m.OpCode = 5 }), dns.RCodeNotImplemented, 0},
		"EDNS version 1": {query("a.", dns.TypeA, 512, func(m *dns.Message) { m.Additionals[0].Header.TTL = 1 << 16 }), badVersion, 0},
	} {
		m := unpack(t, nameServer.replyTo(t.Context(), netip.Addr{}, c.query, true))
		for _, opt := range m.Additionals {
			m.RCode |= dns.RCode(opt.Header.TTL >> 24 << 4)
		}
		if m.ID != 7 || m.RCode != c.code || len(m.Answers) != c.records {
			t.Errorf("%s: %v with %d records", what, m.RCode, len(m.Answers))
		}
	}
}

// One guest sends garbage, and more slow queries than it may. Another is still answered.
func TestBadGuestCostsItselfOnly(t *testing.T) {
	slow := make(chan bool, maxQueries)
	log := make(logLines, 10)
	g := start(t, Gateway{Timeout: time.Hour, Lookup: func(ctx context.Context, guest netip.Addr, _ string) ([]netip.Addr, error) {
		if guest.String() == "10.0.2.16" {
			slow <- true
			<-ctx.Done()
		}
		return []netip.Addr{guest}, nil
	}}, func(c *core.Config) { c.Logger = log.logger() })
	bad := api.Dialer{Net: g.Net(), LocalAddr: netip.MustParseAddrPort("10.0.2.16:0")}
	stream, c := must(bad.Dial("tcp", "10.0.2.2:53")), must(bad.Dial("udp", "10.0.2.2:53"))
	defer stream.Close()
	stream.Write([]byte{0})
	for i := range maxQueriesOfGuest + 10 {
		c.Write(query("slow.example.", dns.TypeA, 0))
		if i < maxQueriesOfGuest {
			<-slow
		}
	}
	c.Write([]byte("garbage"))
	if got, err := g.Net().Resolver().LookupHost(t.Context(), "me.example."); fmt.Sprint(got) != "[10.0.2.15]" || len(slow) > 0 {
		t.Errorf("got %v, %v; %d lookups beyond the limit", got, err, len(slow))
	}
	log.expectOnce(t, "limit of pending queries")
}

// Resolve's own results count, also after it has changed those of Forward. It gets every name in a form that is safe.
func TestResolve(t *testing.T) {
	var asked string
	s := &server{Gateway: Gateway{Timeout: testTimeout, Resolve: func(_ context.Context, q *Query) ([]netip.Addr, error) {
		asked = q.Name
		return nil, ErrDenied
	}}}
	for wire, want := range map[string]string{"Evil+A.test.": `evil\046a.test`, "::1%.test.": `\058\0581\037.test`, "a b\n.": `a\032b\010`, ".": ""} {
		m := unpack(t, s.replyTo(t.Context(), netip.Addr{}, withDots(query(wire, dns.TypeTXT, 0)), true))
		if asked != want || m.RCode != dns.RCodeNameError {
			t.Errorf("Resolve gets %q, want %q; the guest gets %v", asked, want, m.RCode)
		}
	}
	s.Lookup = nameServer.Lookup
	if err := s.Serve(t.Context(), nil); err == nil {
		t.Error("Serve accepts both Lookup and Resolve")
	}
}

// withDots replaces each plus sign after the header of a message by a dot. Package dnsmessage puts no dot into a label.
func withDots(message []byte) []byte {
	return append(message[:headerLen], bytes.ReplaceAll(message[headerLen:], []byte("+"), []byte("."))...)
}

func TestResolverConfig(t *testing.T) {
	c := parseResolverConfig("nameserver fe80::1%eth0 # first\nnameserver x\n;nameserver 192.0.2.9\nsearch A.test. . b..test\noptions ndots:99 timeout:0 use-vc",
		"passwd: sss\nhosts:files mdns4_minimal [NOTFOUND=return] dns # resolve", "pc.c.test")
	got := fmt.Sprintf("%v %q %v %v %v %v %v", c.servers, c.completions([]byte("\x02db\x00")), c.ndots, c.timeout, c.useTCP, c.needsSystem("a.test"), c.needsSystem("a.local"))
	if want := `[[fe80::1%eth0]:53] ["\x02db\x01a\x04test\x00"] 15 1s true false true`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// FuzzUpstream gives the gateway any configuration, and any reply of a name server.
func FuzzUpstream(f *testing.F) {
	f.Add("search a.test\noptions ndots:2", []byte{0, 1, 0, 0, 0, 0}, []byte("\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x00\x00\x04abcd"))
	f.Fuzz(func(t *testing.T, config string, counts, records []byte) {
		q := &Query{udp: true}
		q.parse(query("www.example.", dns.TypeA, 0))
		for _, name := range append(parseResolverConfig(config, config, "").completions(q.sent), q.sent) {
			sent := q.upstream(name)
			reply := slices.Concat(sent, records)
			reply[2] |= flagQR
			if copy(reply[6:headerLen], counts); !answers(reply, sent, len(name)) || answers(sent, sent, len(name)) {
				t.Fatalf("%x is not the only reply to %x", reply, sent)
			}
			unpack(t, q.encode(q.relay(reply, name)))
		}
	})
}

func FuzzDNS(f *testing.F) {
	f.Add(query("www.example.", dns.TypeA, 0))
	f.Add(query("www.example.", dns.TypeAAAA, 4096))
	f.Fuzz(func(t *testing.T, b []byte) {
		reply := nameServer.replyTo(t.Context(), netip.Addr{}, b, true)
		if reply == nil {
			return
		}
		if unpack(t, reply); len(reply) > maxEDNSReply || nameServer.replyTo(t.Context(), netip.Addr{}, reply, true) != nil {
			t.Errorf("the reply %x is too long, or gets a reply", reply)
		}
	})
}
