package stack

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// A sender is a host in a world, with a UDP socket and with resolved neighbors. It has no background poller, and its clock
// advances only when the test sets it. So it shows what happens while a program computes and no other goroutine runs.
type sender struct {
	*world
	sock    api.Socket
	written int
	sent    [][]byte // the datagrams that the device has got, as frames
	packets int      // in which it has got them
}

// newSender returns a sender. With defers it defers writes like a host outside of a simulation.
func newSender(t *testing.T, wire loopback.Config, defers bool) *sender {
	return newSenderWith(t, Config{}, wire, defers)
}

func newSenderWith(t *testing.T, cfg Config, wire loopback.Config, defers bool) *sender {
	wire.MAC = hal.MAC{2, 0, 0, 0, 0, 1}
	s := &sender{world: newWorldOn(t, 1, wire)}
	h := s.open(cfg, Interface{
		Addrs:     []netip.Prefix{netip.PrefixFrom(host4, 24), netip.PrefixFrom(host6, 64)},
		Neighbors: []Neighbor{{movable4, routerMAC}, {movable4.Next(), routerMAC}, {movable6, routerMAC}},
	})
	s.until("the host is ready", time.Minute, s.isReady)
	s.pass(time.Minute)
	s.sock = listen(t, h, api.UDP, "[::]:99")
	h.own.loop.AllowDeferring(defers)
	h.own.routeCache.JoinsAll = defers
	return s
}

// write writes n datagrams, each after a pause, and returns how many datagrams wait for the doorbell then.
func (s *sender) write(n int, pause time.Duration) (waiting int) {
	s.t.Helper()
	for range n {
		s.now = s.now.Add(pause)
		ok(s.t, s.h, s.datagram())
	}
	return s.waiting()
}

func (s *sender) datagram() api.Request {
	s.written++
	return api.Request{Kind: api.KindWrite, Sock: s.sock, Addr: netip.AddrPortFrom(movable4, 7), Bufs: [][]byte{make([]byte, 100)}}
}

// waiting collects the sent datagrams, and returns how many of the written ones are missing.
func (s *sender) waiting() int {
	s.t.Helper()
	fs := make([]hal.Frame, 1)
	for n, _ := s.rx.Rx(fs); n > 0; n, _ = s.rx.Rx(fs) {
		var cut offload.Cutter
		if err := cut.Reset(offload.Frames(fs, nil), fs[0].Meta, 0); err != nil {
			s.t.Fatal(err)
		}
		for s.packets++; cut.More(); {
			p := make([]byte, cut.Len())
			cut.Next([]hal.Frame{hal.NewFrame(p, 0, len(p), 0)})
			s.sent = append(s.sent, p)
		}
		s.rx.Release(fs)
	}
	return s.written - len(s.sent)
}

// The bounds of a batch, while its writer keeps all other goroutines from running.
func TestTxBatchBounds(t *testing.T) {
	const quick, delay = time.Duration(loop.BurstGap), time.Duration(loop.MaxDelay)
	run := func(name string, f func(*testing.T, *sender)) {
		t.Run(name, func(t *testing.T) { f(t, newSender(t, loopback.Config{}, true)) })
	}
	// longest returns the most datagrams that have waited during n writes.
	longest := func(s *sender, n int, pause time.Duration) (most int) {
		for range n {
			most = max(most, s.write(1, pause))
		}
		return most
	}
	run("the first writes are sent at once", func(t *testing.T, s *sender) {
		if head, next := longest(s, loop.BurstHead, 0), s.write(1, 0); head != 0 || next != 1 {
			t.Errorf("%d of the first datagrams wait, and %d after the next", head, next)
		}
	})
	run("writes with pauses are sent at once", func(t *testing.T, s *sender) {
		if n := longest(s, 20, quick+1); n != 0 {
			t.Errorf("%d datagrams wait", n)
		}
	})
	run("responses are sent at once", func(t *testing.T, s *sender) {
		for range 20 {
			submit(s.h, api.Request{Kind: api.KindRead, Sock: s.sock, Bufs: [][]byte{{0}}})
			if n := s.write(1, 0); n != 0 {
				t.Fatalf("%d datagrams wait", n)
			}
		}
	})
	run("the datagrams of one op are sent at once", func(t *testing.T, s *sender) {
		for range 20 {
			s.written += 2
			if ok(t, s.h, api.Request{Kind: api.KindWrite, Sock: s.sock, Batch: messages(2, 9, "10.0.0.2:7")}); s.waiting() != 0 {
				t.Fatalf("%d datagrams wait", s.waiting())
			}
		}
	})
	run("at most 64 datagrams", func(t *testing.T, s *sender) {
		if n := longest(s, loop.BurstHead+3*loop.MaxDeferred, 0); n != loop.MaxDeferred-1 || s.packets != loop.BurstHead+3 {
			t.Errorf("%d datagrams have waited, and were sent in %d packets", n, s.packets)
		}
	})
	run("at most 200 µs", func(t *testing.T, s *sender) {
		if n := longest(s, 100, quick); n != int(delay/quick) {
			t.Errorf("%d datagrams have waited", n)
		}
	})
	run("a late turn turns batching off", func(t *testing.T, s *sender) {
		for _, late := range []bool{false, true} {
			if s.write(10, 0) == 0 {
				t.Fatal("no batch has begun")
			}
			if s.now = s.now.Add(delay - 1); late {
				s.now = s.now.Add(1)
			}
			s.h.Turn()
		}
		if off, on := longest(s, loop.BurstHead+loop.MinBatchBackoff, 0), s.write(1, 0); off != 0 || on != 1 {
			t.Errorf("%d datagrams wait after the late turn, and %d after the backoff", off, on)
		}
	})
	run("few bursts before a computation are late", func(t *testing.T, s *sender) {
		late := 0
		for range 50 {
			if s.write(100, 0) > 0 {
				late++
			}
			s.now = s.now.Add(5 * time.Millisecond)
			s.h.Turn()
		}
		if late != 7 { // each doubles the backoff
			t.Errorf("%d of 50 bursts were late", late)
		}
	})
	for name, end := range map[string]func(*sender){
		"a read that waits":  func(s *sender) { submit(s.h, api.Request{Kind: api.KindRead, Sock: s.sock, Bufs: [][]byte{{0}}}) },
		"the socket's close": func(s *sender) { closeSocket(s.t, s.h, s.sock) },
		"Drain":              func(s *sender) { s.h.Drain(context.Background()) },
		"Close":              func(s *sender) { s.h.Close() },
	} {
		run(name+" sends the batch", func(t *testing.T, s *sender) {
			before := s.write(10, 0)
			if end(s); before == 0 || s.waiting() != 0 {
				t.Errorf("%d datagrams waited before, and %d after", before, s.waiting())
			}
		})
	}
}

// A posted write of a datagram is complete at once, and only its doorbell waits. If its goroutine had to wait, the leader
// would leave its role to that goroutine. But the handler of a DNS query ends after its write, and then nothing leads.
func TestPostedDatagramsDoNotWait(t *testing.T) {
	s := newSender(t, loopback.Config{}, true)
	op, done := api.NewOp(), false
	op.Request, op.Done = s.datagram(), func(*api.Op) { done = true }
	if s.h.Post(op); !done || s.waiting() != 1 {
		t.Errorf("complete: %v; %d datagrams wait", done, s.waiting())
	}
	if s.h.RunPosted(); s.waiting() != 0 {
		t.Error("RunPosted has not sent the datagram")
	}
}

// forEachDatagramWriter runs a test with each way to write single datagrams, on one and on two cores.
// open returns a function that writes from a new socket of a host to [fd00::2]:7.
func forEachDatagramWriter(t *testing.T, test func(t *testing.T, cfg Config, open func(*api.LibOS) func([]byte))) {
	to := netip.MustParseAddrPort("[fd00::2]:7")
	listen := func(l *api.LibOS) *api.PacketConn { return must(l.Net().ListenPacket("udp6", ":8")).(*api.PacketConn) }
	for name, open := range map[string]func(*api.LibOS) func([]byte){
		"PushTo": func(l *api.LibOS) func([]byte) {
			qd := must(l.Socket(api.UDP6))
			must(0, l.Bind(qd, netip.MustParseAddrPort("[::]:8")))
			return func(p []byte) { must(l.Wait(context.Background(), must(l.PushTo(qd, api.SGAOf(p), to)))) }
		},
		"WriteTo": func(l *api.LibOS) func([]byte) {
			c := listen(l)
			return func(p []byte) { must(c.WriteToUDPAddrPort(p, to)) }
		},
		"WriteToFrom": func(l *api.LibOS) func([]byte) {
			c := listen(l)
			return func(p []byte) { must(c.WriteToFrom(p, to, netip.MustParseAddr("fd00::1"))) }
		},
	} {
		for cores := 1; cores <= 2; cores++ {
			t.Run(fmt.Sprintf("%s, %d cores", name, cores), func(t *testing.T) {
				test(t, Config{Cores: cores, NoAddressCheck: true}, open)
			})
		}
	}
}

func TestTxBatchIsOnePacket(t *testing.T) {
	forEachDatagramWriter(t, func(t *testing.T, cfg Config, open func(*api.LibOS) func([]byte)) {
		w := newWorldOn(t, 1, loopback.Config{})
		cfg.Interfaces = []Interface{{
			Device:    w.dev,
			Addrs:     []netip.Prefix{netip.MustParsePrefix("fd00::1/64")},
			Neighbors: []Neighbor{{netip.MustParseAddr("fd00::2"), routerMAC}},
		}}
		w.h = must(newHost(cfg, manual{now: w.readClock, yield: func(bool) {}}))
		defer w.h.Close()
		write := open(api.New(w.h, api.Config{}))
		w.pass(time.Minute)
		before := hal.StatsOf(w.dev).TxPackets
		for range 40 {
			write(make([]byte, 500))
		}
		w.settle()
		if packets := hal.StatsOf(w.dev).TxPackets - before; packets != loop.BurstHead+1 {
			t.Errorf("the datagrams were sent in %d packets", packets)
		}
	})
}

// A batch is sent as soon as a CPU is free, without a timer, although its writer makes no further call.
// That holds whoever waits for the device.
func TestTxBatchesLeaveByThemselves(t *testing.T) {
	forEachDatagramWriter(t, func(t *testing.T, cfg Config, open func(*api.LibOS) func([]byte)) {
		for _, leader := range []string{"the poller", "a reader", "no goroutine"} {
			synctest.Test(t, func(t *testing.T) {
				const n, at = 40, "[fd00::2]:7"
				a, b := pair(t, cfg, loopback.Config{})
				_, far := datagrams(t, a, b, at)
				l := api.New(a, api.Config{})
				write := open(l)
				time.Sleep(time.Second)
				switch leader {
				case "a reader":
					go must(l.Net().ListenPacket("udp6", ":9")).ReadFrom(make([]byte, 9))
				case "no goroutine":
					must(0, a.Sleep(time.Now())) // the poller stands by for a millisecond
				}
				synctest.Wait()
				var want []string
				for i, m := range messages(n, 500, at) {
					want = append(want, fmt.Sprintf("500 of %d", i))
					write(m.Buffers[0])
				}
				begin := time.Now()
				if got := receive(t, b, far, n); !slices.Equal(got, want) || time.Since(begin) > 0 {
					t.Errorf("%s leads: received after %v: %v", leader, time.Since(begin), got)
				}
			})
		}
	})
}

// Joined datagrams, once they are segmented, are the frames that a host sends without batching, in the same order. The writes vary
// in all that must end a GSO packet.
func TestJoinedDatagramsEqualSingleOnes(t *testing.T) {
	for seed := range uint64(testenv.Size(2, 4, 200)) {
		joined, single := writeRandomDatagrams(t, seed, true), writeRandomDatagrams(t, seed, false)
		if joined.packets > single.packets/2 || len(joined.sent) != len(single.sent) || single.packets != len(single.sent) {
			t.Fatalf("seed %d: %d datagrams in %d packets, and without batching %d in %d", seed, len(joined.sent), joined.packets, len(single.sent), single.packets)
		}
		for i, p := range joined.sent {
			q := single.sent[i]
			if p[12] == 8 { // the segments of a GSO packet have IPv4 IDs, which change the header checksum
				copy(p[18:20], q[18:])
				copy(p[24:26], q[24:])
			}
			if !bytes.Equal(p, q) {
				t.Fatalf("seed %d: frame %d is\n%x, and without batching\n%x", seed, i, p, q)
			}
		}
	}
}

func writeRandomDatagrams(t *testing.T, seed uint64, defers bool) *sender {
	s, rng := newSender(t, loopback.Config{}, defers), rand.New(rand.NewPCG(seed, 0))
	socks := []api.Socket{s.sock, listen(t, s.h, api.UDP, "[::]:98"), listen(t, s.h, api.UDP, "[::]:97")}
	leaveFastPath(socks[2])
	sock, peer, port, size := s.sock, movable4, uint16(7), 1400
	for range 60 {
		var ops []*api.Op
		add := func(r api.Request) {
			op := api.NewOp()
			op.Request, op.Done = r, func(op *api.Op) {
				if op.Err != nil {
					t.Error(op.Err)
				}
			}
			ops = append(ops, op)
		}
		for range 1 + rng.IntN(loop.MaxDeferred/2)*rng.IntN(4) {
			switch rng.IntN(80) {
			case 0:
				sock = socks[rng.IntN(2)]
			case 1:
				add(api.Request{Kind: api.KindWrite, Sock: socks[2], Addr: netip.AddrPortFrom(peer, port), Bufs: [][]byte{{1}}})
			case 2:
				peer = []netip.Addr{movable4, movable6}[rng.IntN(2)]
			case 3:
				port++
			case 4, 5:
				size = max(1450-rng.IntN(3)*rng.IntN(800), 0)
			case 6:
				add(api.Request{Kind: api.KindOption, Sock: sock, Opt: api.DSCP(rng.IntN(64))})
			}
			p := bytes.Repeat([]byte{byte(rng.Uint32())}, size)
			add(api.Request{Kind: api.KindWrite, Sock: sock, Addr: netip.AddrPortFrom(peer, port), Bufs: [][]byte{p[:size/3], p[size/3:]}})
		}
		if rng.IntN(2) == 0 {
			s.h.SubmitAll(ops) // one turn executes up to 64 of them
		} else {
			for _, op := range ops {
				s.h.Submit(op)
			}
		}
		s.waiting()
	}
	s.h.Turn()
	s.waiting()
	return s
}
