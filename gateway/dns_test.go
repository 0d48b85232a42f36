package gateway

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	dns "golang.org/x/net/dns/dnsmessage"

	"github.com/ringtail-net/ringtail/api"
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
	if err := m.Unpack(b); err != nil || !m.Response || !m.RecursionAvailable {
		t.Fatalf("the reply %x: %v", b, err)
	}
	return m
}

// fakeResolver returns a resolver whose server has the record that answer returns, or none for nil.
func fakeResolver(answer func(dns.Question) dns.ResourceBody) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			var m dns.Message
			b := make([]byte, 512)
			if n, err := there.Read(b); err != nil || m.Unpack(b[2:n]) != nil {
				return
			}
			m.Response, m.RecursionAvailable = true, true
			if q, r := m.Questions[0], answer(m.Questions[0]); r != nil {
				m.Answers = []dns.Resource{{Header: dns.ResourceHeader{Name: q.Name, Class: q.Class}, Body: r}}
			}
			b = must(m.Pack())
			there.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...))
		}()
		return here, nil
	}}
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

func TestDNSOtherRecords(t *testing.T) {
	mail, long := dns.MustNewName("mail.example."), strings.Repeat("x", 200)
	r := start(t, Gateway{resolver: fakeResolver(func(q dns.Question) dns.ResourceBody {
		return map[dns.Type]dns.ResourceBody{
			dns.TypeMX: &dns.MXResource{Pref: 5, MX: mail}, dns.TypeSRV: &dns.SRVResource{Port: 25, Target: mail},
			dns.TypeTXT: &dns.TXTResource{TXT: []string{long, long}},
		}[q.Type]
	})}).Net().Resolver()
	_, srv, _ := r.LookupSRV(t.Context(), "smtp", "tcp", "a.example.")
	got := fmt.Sprint(*must(r.LookupMX(t.Context(), "a.example."))[0], *srv[0], must(r.LookupTXT(t.Context(), "a.example.")))
	if want := "{mail.example. 5} {mail.example. 25 0 0} [" + long + long + "]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// One guest sends garbage, and more slow queries than it may. Another is still answered.
func TestBadGuestCostsItselfOnly(t *testing.T) {
	slow := make(chan bool, maxQueries)
	g := start(t, Gateway{Timeout: time.Hour, Lookup: func(ctx context.Context, guest netip.Addr, _ string) ([]netip.Addr, error) {
		if guest.String() == "10.0.2.16" {
			slow <- true
			<-ctx.Done()
		}
		return []netip.Addr{guest}, nil
	}})
	bad := api.Dialer{Net: g.Net(), LocalAddr: netip.MustParseAddrPort("10.0.2.16:0")}
	stream, c := must(bad.Dial("tcp", "10.0.2.2:53")), must(bad.Dial("udp", "10.0.2.2:53"))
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
