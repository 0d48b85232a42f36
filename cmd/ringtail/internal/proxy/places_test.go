package proxy

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A waitLog is a log handler that counts the connections to a target that wait for a place.
type waitLog struct {
	slog.Handler
	target string
	n      atomic.Int64
}

func (*waitLog) Enabled(context.Context, slog.Level) bool { return true }

func (w *waitLog) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "err" && strings.Contains(a.Value.String(), w.target) {
			w.n.Add(1)
		}
		return true
	})
	return nil
}

// A target that accepts connections and sends nothing leaves places for other targets, with
// every kind of listener.
func TestSilentTargetLeavesPlaces(t *testing.T) {
	const places = 4
	silent := func(c net.Conn) {
		io.Copy(io.Discard, c)
		c.Close()
	}
	for _, kind := range []string{"forward", "publish"} {
		t.Run(kind, func(t *testing.T) {
			b := newTestNet(t)
			log := &waitLog{Handler: slog.DiscardHandler}
			cfg := Config{MaxFlows: places, Logger: slog.New(log)}
			dial := func(p *Proxy, i int) net.Conn { return b.dial(Kernel, "tcp", at(p, i)) }
			if kind == "forward" {
				log.target = "tcp/" + b.serve(b.far.Net(), "10.0.0.2:7", silent)
				other := b.serve(b.far.Net(), "10.0.0.2:8", echotest.Conn)
				cfg.Forward = []Route{{Network: "tcp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}, {Network: "tcp", Listen: "127.0.0.1:0", Target: other}}
			} else {
				to := b.serve(Kernel, "127.0.0.1:0", silent)
				log.target = "tcp/" + to
				cfg.Publish = []Route{{Network: "tcp", Listen: ":7", Target: to}, {Network: "tcp", Listen: ":8", Target: b.serve(Kernel, "127.0.0.1:0", echotest.Conn)}}
				dial = func(_ *Proxy, i int) net.Conn {
					return b.dial(b.far.Net(), "tcp", []string{"10.0.0.1:7", "10.0.0.1:8"}[i])
				}
			}
			p := b.start(cfg)
			for range places + 1 {
				dial(p, 0)
			}
			testenv.WaitUntil(t, "all places taken, or a connection that waits", func() bool {
				return p.Stats()[0].Open == places || log.n.Load() > 0
			})
			exchange(t, dial(p, 1), 10)
			if n := p.Stats()[0].Open; n != places/2 {
				t.Errorf("the silent target has %d of %d places, want half", n, places)
			}
		})
	}

	t.Run("socks", func(t *testing.T) {
		b := newTestNet(t)
		b.serve(b.far.Net(), "10.0.0.2:7", silent)
		b.serve(b.far.Net(), "10.0.0.2:8", echotest.Conn)
		p := b.start(Config{MaxFlows: places, Socks: []string{"127.0.0.1:0"}})
		connect := func(port string) (c net.Conn, r reply) {
			c = b.dial(Kernel, "tcp", at(p, 0))
			io.WriteString(c, "\x05\x01\x00\x05\x01\x00\x01\x0a\x00\x00\x02\x00"+port)
			head := make([]byte, 2+10)
			if _, err := io.ReadFull(c, head); err != nil {
				t.Fatalf("port %q: %v", port, err)
			}
			return c, reply(head[3])
		}
		granted := 0
		for range places {
			if _, r := connect("\x07"); r == replyGranted {
				granted++
			}
		}
		c, r := connect("\x08")
		if r != replyGranted {
			t.Fatalf("the other target: %v", r)
		}
		exchange(t, c, 10)
		testenv.WaitUntil(t, "refusals counted", func() bool { return p.Stats()[0].Failed == places/2 })
		if granted != places/2 {
			t.Errorf("the silent target has %d of %d places, want half", granted, places)
		}
	})

	t.Run("udp", func(t *testing.T) {
		b := newTestNet(t)
		b.serveEchoes(b.far.Net(), "10.0.0.2:8")
		p := b.start(Config{MaxFlows: places, Forward: []Route{{Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:7"}, {Network: "udp", Listen: "127.0.0.1:0", Target: "10.0.0.2:8"}}})
		for range places + 1 {
			io.WriteString(b.dial(Kernel, "udp", at(p, 0)), "x")
		}
		testenv.WaitUntil(t, "a dropped datagram", func() bool { return p.Stats()[0].Dropped > 0 })
		ask(t, b.dial(Kernel, "udp", at(p, 1)), "x")
	})
}

// Several silent targets leave a place, too. The only target of a proxy gets all places.
func TestPlaces(t *testing.T) {
	fill := func(p *places, target string) (n int) {
		for p.tryTake(target) == nil {
			n++
		}
		return n
	}
	p := newPlaces(1024, false)
	for _, want := range []int{512, 256, 128, 64} {
		if n := fill(p, string(rune('a'+want))); n != want {
			t.Errorf("a target gets %d places, want %d", n, want)
		}
	}
	if n := fill(newPlaces(1, false), "a"); n != 1 {
		t.Errorf("of one place a target gets %d", n)
	}
	if n := fill(newPlaces(10, true), "a"); n != 10 {
		t.Errorf("the only target gets %d of 10 places", n)
	}
	p = newPlaces(1, false)
	if !p.take("client") || p.move("client", "a") != nil || p.tryTake("b") == nil {
		t.Error("the only place does not move with its client")
	}
}
