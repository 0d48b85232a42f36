package proxy

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Each client of a route gets its own replies only, and has a port of its own towards the
// target.
func TestDatagrams(t *testing.T) {
	b := newTestNet(t)
	inKernel := b.serveEchoes(Kernel, "127.0.0.1:0")
	b.serveEchoes(b.far.Net(), "10.0.0.2:7")
	p := b.start(Config{
		Forward: []Route{{Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}},
		Publish: []Route{{Network: "udp", Listen: ":7", Target: inKernel}},
	})
	for way, dial := range map[string]func() net.Conn{
		"10.0.0.1:":  func() net.Conn { return b.dial(Kernel, "udp", at(p, 0)) },
		"127.0.0.1:": func() net.Conn { return b.dial(b.far.Net(), "udp", "10.0.0.1:7") },
	} {
		first, second := dial(), dial()
		if got := ask(t, first, "one"); !strings.HasPrefix(got, "one "+way) {
			t.Errorf("the first hears %q", got)
		}
		seen := ask(t, second, "two")
		if !strings.HasPrefix(seen, "two "+way) || seen[4:] == ask(t, first, "two")[4:] {
			t.Errorf("the second hears %q", seen)
		}
		if got := ask(t, second, "two"); got != seen {
			t.Errorf("the target sees the second at %q, and then at %q", seen, got)
		}
		long := strings.Repeat("x", 9000)
		if got := ask(t, first, long); !strings.HasPrefix(got, long+" "+way) {
			t.Errorf("of 9000 bytes %d come back", len(got))
		}
	}
	for i := range 2 {
		testenv.WaitUntil(t, "all bytes counted", func() bool { return p.Stats()[i].ToTarget == 9012 && p.Stats()[i].ToClient > 9012 })
		if s := p.Stats()[i]; s.Open != 2 || s.Total != 2 || s.Failed != 0 || s.Dropped != 0 {
			t.Errorf("%+v", s)
		}
	}
}

// Each query of a resolver comes from a new port. Their share of the places depends on the other targets.
func TestQueriesGiveWay(t *testing.T) {
	const places = 16
	b := newTestNet(t)
	b.serveEchoes(b.far.Net(), "10.0.0.2:7")
	p := b.start(Config{MaxFlows: places, Socks: []string{"127.0.0.1:0"}, Forward: []Route{{Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}}})
	for range 4 {
		b.dial(Kernel, "tcp", at(p, 1))
	}
	testenv.WaitUntil(t, "the connections have places", func() bool { return p.Stats()[1].Open == 4 })
	for range 3 * places {
		ask(t, b.dial(Kernel, "udp", at(p, 0)), "x")
	}
	if s := p.Stats()[0]; s.Open > places/2 || s.Failed != 0 || s.Dropped != 0 {
		t.Errorf("%+v", s)
	}
}

// A conversation ends after Config.Idle without a datagram. The next datagram begins a new one.
func TestIdleConversation(t *testing.T) {
	b := newTestNet(t)
	b.serveEchoes(b.far.Net(), "10.0.0.2:7")
	// A datagram that arrives when its conversation is idle is dropped, so the first one must be quicker.
	p := b.start(Config{Idle: 300 * time.Millisecond, Forward: []Route{{Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}}})
	c := b.dial(Kernel, "udp", at(p, 0))
	for n := range uint64(2) {
		io.WriteString(c, "x")
		testenv.WaitUntil(t, "a conversation", func() bool { return p.Stats()[0].Total == n+1 })
		testenv.WaitUntil(t, "silence", func() bool { return p.Stats()[0].Open == 0 })
	}
	if s := p.Stats()[0]; s.Failed != 0 || s.Dropped != 0 || s.ToTarget != 2 {
		t.Errorf("%+v", s)
	}
}

// A conversation whose target refuses datagrams continues. One whose target cannot be resolved fails.
func TestDatagramsNowhere(t *testing.T) {
	b := newTestNet(t)
	p := b.start(Config{
		Idle:    20 * time.Millisecond,
		Forward: []Route{{Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}, {Network: "udp", Listen: "127.0.0.1:0", Target: "no.such.name.invalid:7"}},
	})
	for i := range 2 {
		c := b.dial(Kernel, "udp", at(p, i))
		io.WriteString(c, "x")
		testenv.WaitUntil(t, "a conversation", func() bool { return p.Stats()[i].Total == 1 })
		testenv.WaitUntil(t, "its end", func() bool { return p.Stats()[i].Open == 0 })
	}
	if s := p.Stats(); s[0].Failed != 0 || s[1].Failed != 1 {
		t.Errorf("%+v", s)
	}
}

// A conversation that began before its target was there works when the target listens.
func TestDatagramsBeforeTheTarget(t *testing.T) {
	b := newTestNet(t)
	p := b.start(Config{Forward: []Route{{Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}}})
	c := b.dial(Kernel, "udp", at(p, 0))
	io.WriteString(c, "nobody is there")
	testenv.WaitUntil(t, "a datagram on its way", func() bool { return p.Stats()[0].ToTarget > 0 })
	b.serveEchoes(b.far.Net(), "10.0.0.2:7")
	if got := ask(t, c, "x"); !strings.Contains(got, " 10.0.0.1:") {
		t.Errorf("the answer is %q", got)
	}
}
