package proxy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func endsFrom(client, local string) ends {
	return ends{netip.MustParseAddrPort(client), netip.MustParseAddrPort(local)}
}

func TestReadHeader(t *testing.T) {
	own := endsFrom("127.0.0.1:1", "127.0.0.1:2")
	four, six := endsFrom("192.0.2.1:56324", "192.0.2.11:443"), endsFrom("[2001:db8::1]:1000", "[2001:db8::2]:80")
	const addrs4 = "\xc0\x00\x02\x01\xc0\x00\x02\x0b\xdc\x04\x01\xbb"
	for _, test := range []struct {
		text string
		want ends // the zero value: it is refused
	}{
		{"PROXY TCP4 192.0.2.1 192.0.2.11 56324 443\r\n", four},
		{"PROXY TCP6 2001:db8::1 2001:db8::2 1000 80\r\n", six},
		{"PROXY UNKNOWN\r\n", own},
		{"PROXY UNKNOWN anything at all\r\n", own},
		{headerSignature + "\x21\x11\x00\x0c" + addrs4, four},
		{headerSignature + "\x21\x11\x00\x0f" + addrs4 + "\x04\x00\x00", four}, // a vector without effect
		{headerSignature + "\x20\x11\x00\x0c" + addrs4, own},                   // a health check
		{headerSignature + "\x20\x00\x00\x00", own},
		{headerSignature + "\x21\x32\x00\x01x", own}, // a Unix socket
		{string(appendHeader(nil, 1, six)), six},
		{string(appendHeader(nil, 2, six)), six},
		{string(appendHeader(nil, 1, four)), four},
		{string(appendHeader(nil, 2, four)), four},

		{"", ends{}},
		{"GET / HTTP/1.1\r\n\r\n", ends{}},
		{"PROXY TCP4 192.0.2.1 192.0.2.11 56324 443\n", ends{}},
		{"PROXY TCP4 192.0.2.1 192.0.2.11 056324 443\r\n", ends{}},
		{"PROXY TCP4 192.0.2.1 192.0.2.11 56324 65536\r\n", ends{}},
		{"PROXY TCP4 192.0.2.1  192.0.2.11 56324 443\r\n", ends{}},
		{"PROXY TCP4 2001:db8::1 2001:db8::2 1000 80\r\n", ends{}},
		{"PROXY TCP6 fe80::1%eth0 fe80::2 1000 80\r\n", ends{}},
		{"PROXY UDP4 192.0.2.1 192.0.2.11 56324 443\r\n", ends{}},
		{"PROXY TCP4 " + strings.Repeat("1", 200), ends{}},
		{headerSignature + "\x11\x11\x00\x0c" + addrs4, ends{}},                              // version 1
		{headerSignature + "\x22\x11\x00\x0c" + addrs4, ends{}},                              // an unknown command
		{headerSignature + "\x21\x41\x00\x0c" + addrs4, ends{}},                              // an unknown family
		{headerSignature + "\x21\x11\x00\x0b" + addrs4, ends{}},                              // too short
		{headerSignature + "\x21\x11\xff\xff" + addrs4 + strings.Repeat("x", 1<<16), ends{}}, // too long
		{headerSignature + "\x21\x11\x00\x0c\xc0", ends{}},
	} {
		const data = "the client's data"
		r := strings.NewReader(test.text + data)
		if test.want == (ends{}) {
			r = strings.NewReader(test.text)
		}
		got, err := readHeader(r, own)
		if got != test.want || (err != nil) != (test.want == ends{}) || err != nil && !errors.Is(err, errHeader) {
			t.Errorf("%.80q: %v, %v; want %v", test.text, got, err, test.want)
		}
		if rest, _ := io.ReadAll(r); err == nil && string(rest) != data {
			t.Errorf("%.80q: behind it is %q", test.text, rest)
		}
	}
	mixed := endsFrom("192.0.2.1:1", "[2001:db8::2]:80")
	if got := string(appendHeader(nil, 1, mixed)); got != "PROXY TCP6 ::ffff:192.0.2.1 2001:db8::2 1 80\r\n" {
		t.Errorf("addresses of both families are %q", got)
	}
}

func FuzzReadHeader(f *testing.F) {
	for _, version := range []int{1, 2} {
		f.Add(appendHeader(nil, version, endsFrom("192.0.2.1:56324", "192.0.2.11:443")))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		e, err := readHeader(bytes.NewReader(text), endsFrom("127.0.0.1:1", "127.0.0.1:2"))
		if err != nil {
			return
		}
		for _, version := range []int{1, 2} {
			again, err := readHeader(bytes.NewReader(appendHeader(nil, version, e)), ends{})
			if err != nil || again != e {
				t.Errorf("%q is %v, and as version %d %v, %v", text, e, version, again, err)
			}
		}
	})
}

// The target gets the address of the client, or that which a load balancer has sent. A client that
// sends no header to a port that expects one is reset.
func TestProxyProtocol(t *testing.T) {
	b := newTestNet(t)
	seen := make(chan ends, 1)
	target := b.serve(Kernel, "127.0.0.1:0", func(c net.Conn) {
		e, err := readHeader(c, ends{})
		if err != nil {
			t.Error(err)
		}
		seen <- e
		echotest.Conn(c)
	})
	p := b.start(Config{Publish: []Route{
		{Network: "tcp", Listen: ":81", Target: target, SendProxy: 1},
		{Network: "tcp", Listen: ":82", Target: target, SendProxy: 2},
		{Network: "tcp", Listen: ":83", Target: target, SendProxy: 2, AcceptProxy: true},
	}})
	for _, port := range []string{"81", "82"} {
		c := b.dial(b.far.Net(), "tcp", "10.0.0.1:"+port)
		exchange(t, c, 1000)
		if got, want := <-seen, endsFrom(c.LocalAddr().String(), "10.0.0.1:"+port); got != want {
			t.Errorf("the target sees %v, want %v", got, want)
		}
	}
	balancer := b.dial(b.far.Net(), "tcp", "10.0.0.1:83")
	want := endsFrom("192.0.2.1:56324", "192.0.2.11:443")
	balancer.Write(appendHeader(nil, 1, want))
	exchange(t, balancer, 1000)
	if got := <-seen; got != want {
		t.Errorf("behind a load balancer the target sees %v, want %v", got, want)
	}
	direct := b.dial(b.far.Net(), "tcp", "10.0.0.1:83")
	io.WriteString(direct, "GET / HTTP/1.1\r\n\r\n")
	if _, err := direct.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a client without a header sees %v", err)
	}
	testenv.WaitUntil(t, "a failure", func() bool { return p.Stats()[2].Failed == 1 })
}
