package stack

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A socket behaves the same whether its datagrams take the fast path or pass through gVisor's
// endpoint: it reads the same datagrams and errors in the same order, drops the same datagrams when
// its buffer is full, and reports the same counters and buffer size.
func TestDatagramQueueMatchesGVisor(t *testing.T) {
	for seed := range uint64(testenv.Size(4, 4, 400)) {
		own, queued := useDatagramQueue(t, seed, true)
		gvisor, _ := useDatagramQueue(t, seed, false)
		if queued == 0 {
			t.Errorf("seed %d: the socket's own queue was never used", seed)
		}
		for i := range own {
			if own[i] != gvisor[i] {
				t.Fatalf("seed %d, step %d:\n%s\nthrough gVisor's endpoint:\n%s", seed, i, own[i], gvisor[i])
			}
		}
	}
}

// A socket that is not read keeps as many tiny datagrams as their overhead allows, whichever path
// they take, and counts the others.
func TestTinyDatagramsAreBounded(t *testing.T) {
	const (
		buffer = 8 << 10
		sent   = 100
	)
	for _, test := range []struct {
		name    string
		cfg     Config
		network api.Network
		to      string
		first   int // the size of a datagram that is sent before the tiny ones
		size    int
		self    bool // the host sends to itself
	}{
		{name: "empty", network: api.UDP4, to: "10.0.0.1:7"},
		{name: "one byte", network: api.UDP4, to: "10.0.0.1:7", size: 1},
		{name: "after fragments", network: api.UDP4, to: "10.0.0.1:7", first: 3000},
		{name: "IPv6, after fragments", network: api.UDP6, to: "[fd00::1]:7", first: 3000},
		{name: "broadcast", network: api.UDP4, to: "10.0.0.255:7"},
		{name: "multicast", network: api.UDP6, to: "[ff02::1]:7"},
		{name: "from the host itself", network: api.UDP4, to: "127.0.0.1:7", self: true},
		{name: "two cores", cfg: Config{Cores: 2}, network: api.UDP4, to: "10.0.0.1:7"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, peer := datagramPair(t, test.cfg)
				if test.self {
					peer = h
				}
				s := listen(t, h, test.network, netip.AddrPortFrom(wildcardOf(test.network), 7).String())
				ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReadBuffer(buffer)})
				for i := range sent {
					size := test.size
					if i == 0 {
						size += test.first
					}
					sender := socketOf(t, peer, test.network) // each port may reach another core
					ok(t, peer, api.Request{Kind: api.KindOption, Sock: sender, Opt: api.Broadcast(true)})
					ok(t, peer, api.Request{Kind: api.KindWrite, Sock: sender, Batch: messages(1, size, test.to)})
					synctest.Wait()
				}
				charge := 256 + test.size
				want := (buffer - test.first + charge - 1) / charge
				kept := ok(t, h, api.Request{Kind: api.KindRead, Sock: s, Batch: messages(sent, 1, "")}).N
				if dropped := h.Stats().UDP.BufferFull; kept != want || int(dropped) != sent-want {
					t.Errorf("kept %d datagrams and dropped %d, want %d and %d", kept, dropped, want, sent-want)
				}
			})
		})
	}
}

// A foreign goroutine fills the queue outside a turn, while the program reads.
func TestForeignGoroutineFillsDatagramQueue(t *testing.T) {
	const sent = 2000
	h, _ := datagramPair(t, Config{Foreign: true})
	s := listen(t, h, api.UDP4, "127.0.0.1:7")
	ep, _, err := h.own.newEndpoint(api.UDP4, header.IPv4ProtocolNumber)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		defer ep.Close()
		to := tcpip.FullAddress{Addr: tcpip.AddrFrom4([4]byte{127, 0, 0, 1}), Port: 7}
		for range sent {
			ep.Write(strings.NewReader("x"), tcpip.WriteOptions{To: &to})
		}
		submit(h, api.Request{Kind: api.KindShutdown, Sock: s, How: api.ShutRead})
	}()
	received := 0
	for eof := false; !eof; {
		r := ok(t, h, api.Request{Kind: api.KindRead, Sock: s, Batch: messages(8, 1, "")})
		received += r.N
		eof = r.EOF
	}
	if dropped := int(h.Stats().UDP.BufferFull); received+dropped != sent {
		t.Errorf("received %d datagrams and dropped %d, want %d together", received, dropped, sent)
	}
}

// datagramPair returns a host with cfg at 10.0.0.1 and fd00::1, and its peer.
func datagramPair(t *testing.T, cfg Config) (h, peer *Host) {
	near, far, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	cfg.NoAddressCheck = true
	peer = host(t, Config{NoAddressCheck: true}, "peer", far, "10.0.0.2/24", "fd00::2/64")
	h = host(t, cfg, "h", near, "10.0.0.1/24", "fd00::1/64")
	ready(t, h, peer)
	return h, peer
}

// useDatagramQueue makes random calls on a connected socket and on its peer. It returns the result of each step, and after how many
// steps the socket had its own queue. The seed also selects the IP version and the number of cores.
func useDatagramQueue(t *testing.T, seed uint64, fastPath bool) (results []string, queued int) {
	synctest.Test(t, func(t *testing.T) {
		near, far, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		cfg := Config{NoAddressCheck: true}
		peer := host(t, cfg, "peer", far, "10.0.0.2/24", "fd00::2/64")
		cfg.Cores = 1 + int(seed/2%2)
		h := host(t, cfg, "h", near, "10.0.0.1/24", "fd00::1/64")
		ready(t, h, peer)
		if !fastPath {
			if err := h.own.withStack(func(*stack.Stack) {}); err != nil {
				t.Fatal(err)
			}
		}
		network, here, there := api.UDP4, "10.0.0.1:7", "10.0.0.2:9"
		if seed%2 == 1 {
			network, here, there = api.UDP6, "[fd00::1]:7", "[fd00::2]:9"
		}
		s, sender := listen(t, h, network, here), listen(t, peer, network, there)
		ok(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: netip.MustParseAddrPort(there)})
		ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReadBuffer(8 << 10)})
		time.Sleep(time.Minute)                // router solicitations are sent at random times
		succeeds(t, h, write(h, s, []byte{1})) // resolves the MAC addresses
		synctest.Wait()
		delivered := h.Stats().IP.Delivered

		rng := rand.New(rand.NewPCG(seed, 0))
		send := func(n, size int) {
			ms := messages(n, size, here)
			for _, m := range ms {
				for i := range m.Buffers[0] {
					m.Buffers[0][i] = byte(rng.Uint32())
				}
			}
			ok(t, peer, api.Request{Kind: api.KindWrite, Sock: sender, Batch: ms})
		}
		read := func(r api.Request) (result string) {
			r.Kind, r.Sock = api.KindRead, s
			f := submit(h, r)
			synctest.Wait()
			h.Cancel(f.ticket, syscall.EAGAIN)
			got := await(t, h, f)
			for _, m := range append(r.Batch, api.Message{Buffers: r.Bufs}) {
				for _, b := range m.Buffers {
					result += fmt.Sprintln(m.N, m.Truncated, m.Addr, m.Local, crc32.ChecksumIEEE(b))
				}
			}
			return result + fmt.Sprint(got.N, got.Truncated, got.From, got.EOF, got.Err)
		}
		const steps = 300
		for step := range steps {
			var result string
			switch k := rng.IntN(40); {
			case step == steps-30:
				ok(t, h, api.Request{Kind: api.KindShutdown, Sock: s, How: api.ShutRead})
			case k < 8:
				send(1, rng.IntN(3)*rng.IntN(700))
			case k < 12:
				send(2+rng.IntN(8), 1+rng.IntN(1400)) // a GSO packet
			case k < 14:
				send(1, 2000) // fragments, which gVisor reassembles
			case k < 15:
				closeSocket(t, peer, sender)
				result = fmt.Sprint(await(t, h, write(h, s, []byte{1})).Err) // the peer answers with an ICMP error
				synctest.Wait()
				sender = listen(t, peer, network, there)
			case k < 16:
				ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReadBuffer(4<<10 + rng.IntN(8<<10))})
			case k < 22:
				result = read(api.Request{Batch: messages(1+rng.IntN(12), rng.IntN(2000), "")})
			default:
				result = read(api.Request{Bufs: [][]byte{make([]byte, rng.IntN(3000))}})
			}
			synctest.Wait()
			stats := h.Stats()
			h.own.loop.Do(func() {
				d := s.(*socket).kind.(*datagram)
				size, _ := d.sock.Option(api.ReadBuffer(0))
				results = append(results, fmt.Sprintf("%s; buffer of %v, %+v, %d delivered, %d unread", result, size, stats.UDP, stats.IP.Delivered-delivered, stats.Conns[0].RecvQueue))
				if d.sock.HasQueued() {
					queued++
				}
			})
		}
	})
	return results, queued
}
