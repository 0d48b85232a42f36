package stack

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// drive waits for f as an API does: it drives the host while no other goroutine does.
// It reports whether f has completed.
func drive(h *Host, f flight) (r api.Result, ended bool) {
	guard := time.Now().Add(testenv.Patience)
	for time.Now().Before(guard) {
		select {
		case r = <-f.done:
			return r, true
		default:
		}
		switch err := h.Sleep(guard); {
		case err == nil:
			h.Turn()
		case errors.Is(err, api.ErrBusy):
			time.Sleep(50 * time.Microsecond) // an API would park the goroutine
		default:
			return r, false
		}
	}
	return r, false
}

// TestPostRacesWithUnlock posts from several goroutines to a host without any other
// event: no device, no timer, and a poller that sleeps. If the poster could not run
// its op, and the holder of the turn missed it, the op would wait for ever.
func TestPostRacesWithUnlock(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	s := socketOf(t, h, api.UDP4)
	const posters = 8
	rounds := testenv.Size(40_000, testenv.FullSize(200_000, 1_000_000), 1_000_000) / posters
	var wg sync.WaitGroup
	var completed atomic.Int64
	for range posters {
		wg.Go(func() {
			done := make(chan struct{}, 1)
			for range rounds {
				op := api.NewOp()
				op.Kind, op.Sock = api.KindName, s
				op.Done = func(*api.Op) { done <- struct{}{} }
				h.Submit(op)
				<-done
				completed.Add(1)
				op.Free()
			}
		})
	}
	finished := make(chan struct{})
	go func() { wg.Wait(); close(finished) }()
	for last := int64(-1); ; {
		select {
		case <-finished:
			return
		case <-time.After(testenv.Patience):
			n := completed.Load()
			if n == last {
				t.Fatalf("an op was lost, after %d: %+v", n, h.Stats())
			}
			last = n
		}
	}
}

func TestOpsCompleteInTurnsOfOtherGoroutines(t *testing.T) {
	forEachProcessor(t, testOpsCompleteInTurnsOfOtherGoroutines)
}

func testOpsCompleteInTurnsOfOtherGoroutines(t *testing.T, cfg Config) {
	a, b := pair(t, cfg, loopback.Config{})
	ca, cb := join(t, a, b, api.TCP4, "10.0.0.2:80")
	stop := make(chan struct{})
	var turns sync.WaitGroup
	idle := submit(a, api.Request{Kind: api.KindAccept, Sock: listen(t, a, api.TCP4, "10.0.0.1:99")})
	turns.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if a.Sleep(time.Time{}) == nil {
				a.Turn()
			}
		}
	})
	// The ops of a goroutine that never drives are executed by the one that does.
	for range 200 {
		read := submit(a, api.Request{Kind: api.KindRead, Sock: ca, Bufs: [][]byte{make([]byte, 8)}})
		ok(t, b, api.Request{Kind: api.KindWrite, Sock: cb, Bufs: [][]byte{[]byte("x")}})
		if r := await(t, a, read); r.N != 1 {
			t.Fatalf("read: %+v", r)
		}
	}
	close(stop)
	a.Wake()
	turns.Wait()
	a.Cancel(idle.ticket, net.ErrClosed)
	await(t, a, idle)
}

func TestEarlierTimerEndsSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, err := New(Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		far := h.AfterFunc(time.Hour, func() { t.Error("the far timer fired") })
		time.Sleep(time.Second)
		synctest.Wait()
		turns := h.Counters().Turns
		time.Sleep(time.Minute)
		synctest.Wait()
		if !h.own.loop.LeaderSleeps() || h.Counters().Turns != turns {
			t.Fatal("the poller does not sleep until the far timer")
		}

		var fired atomic.Bool
		h.AfterFunc(time.Millisecond, func() { fired.Store(true) })
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if !fired.Load() {
			t.Fatal("the near timer did not fire")
		}
		if !far.Stop() || far.Stop() {
			t.Error("Stop of a pending timer must return true, once")
		}
	})
}

// TestLastWaiterLeavesWithDataInFlight: the only goroutine that drives the host
// returns in the middle of a transfer. The background poller must take over.
func TestLastWaiterLeavesWithDataInFlight(t *testing.T) {
	forEachProcessor(t, testLastWaiterLeavesWithDataInFlight)
}

func testLastWaiterLeavesWithDataInFlight(t *testing.T, cfg Config) {
	a, b := pair(t, cfg, loopback.Config{})
	for i := range testenv.Size(2, 20, 20) {
		at := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.2"), uint16(1000+i)).String()
		ca, cb := join(t, a, b, api.TCP4, at)
		const size = 4 << 20 // more than the buffers of both ends
		write := submit(a, api.Request{Kind: api.KindWrite, Sock: ca, Bufs: [][]byte{make([]byte, size)}})
		first := submit(b, api.Request{Kind: api.KindRead, Sock: cb, Bufs: [][]byte{make([]byte, 1000)}})
		r, ended := drive(b, first)
		if !ended || r.Err != nil {
			t.Fatalf("the first read: %+v", r)
		}
		buf := make([]byte, 256<<10)
		for n := r.N; n < size; {
			r := ok(t, b, api.Request{Kind: api.KindRead, Sock: cb, Bufs: [][]byte{buf}})
			n += r.N
		}
		if r := await(t, a, write); r.N != size {
			t.Fatalf("write: %+v", r)
		}
	}
}

// TestOneGoroutineLeadsAtATime: several callers sleep and run turns, and in the end the
// poller leads.
func TestOneGoroutineLeadsAtATime(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range testenv.Size(100, 500, 500) {
				err := h.Sleep(time.Now().Add(10 * time.Microsecond))
				if err != nil && !errors.Is(err, api.ErrBusy) {
					t.Error(err)
				}
				if err == nil {
					h.Turn()
				}
			}
		})
	}
	wg.Wait()
	testenv.WaitUntil(t, "the background poller leads again", func() bool { return h.own.loop.LeaderSleeps() })
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	if err := h.Sleep(time.Time{}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Sleep after Close: %v", err)
	}
}

// Packets come from 1,100 addresses of the link that do not exist, and each answer needs a next hop
// that never resolves.
func TestRepliesToForgedSourcesAreBounded(t *testing.T) {
	us := netip.MustParseAddr("10.0.0.2")
	for name, frame := range map[string]func(to hal.MAC, i int) []byte{
		"SYN": func(to hal.MAC, i int) []byte {
			return synFrame(to, netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), us)
		},
		"echo over IPv6": func(to hal.MAC, i int) []byte {
			return echo6Frame(to, netip.AddrFrom16([16]byte{0: 0xfd, 14: byte(i >> 8), 15: byte(i)}), netip.MustParseAddr("fd00::2"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // the host gives up a resolution after 3 s
				da, db, err := loopback.Pair(loopback.Config{})
				if err != nil {
					t.Fatal(err)
				}
				defer da.Close()
				h := host(t, Config{}, "b", db, "10.0.0.2/16", "fd00::2/64")
				ready(t, h)
				listen(t, h, api.TCP4, "10.0.0.2:80")
				_, tx, _ := da.Queue(0)
				for i := range 1100 {
					sendFrame(t, tx, frame(db.Info().MAC, 100+i))
					synctest.Wait()
				}
				testenv.WaitUntil(t, "all packets are processed", func() bool {
					s := h.Stats()
					return s.Interfaces[0].RxPackets >= 1100 && s.IP.Delivered+s.Interfaces[0].Drops["rx-unresolved-next-hops"] >= 1100
				})
				s := h.Stats()
				if n := s.Interfaces[0].Drops["rx-unresolved-next-hops"]; n != 1100-1024 || s.Unresolved != 1024 {
					t.Errorf("%d packets were refused, and %d next hops are being resolved", n, s.Unresolved)
				}
			})
		})
	}
}

// echo6Frame is an ICMPv6 echo request with a good checksum.
func echo6Frame(to hal.MAC, src, dst netip.Addr) []byte {
	p := make([]byte, 14+40+8)
	copy(p, to[:])
	copy(p[6:], []byte{2, 0, 0, 0, 0, 0x77})
	p[12], p[13] = 0x86, 0xdd
	ip, icmp := p[14:54], p[54:]
	ip[0], ip[6], ip[7] = 0x60, 58, 64
	binary.BigEndian.PutUint16(ip[4:], 8)
	copy(ip[8:], src.AsSlice())
	copy(ip[24:], dst.AsSlice())
	icmp[0] = 128
	binary.BigEndian.PutUint16(icmp[2:], ^sum(sum(58+8, ip[8:40]), icmp))
	return p
}
