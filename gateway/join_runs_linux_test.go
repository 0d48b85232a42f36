package gateway

import (
	"bytes"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/base/udpgso"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Queued datagrams become runs that a GSO packet can carry, and keep their order, sizes and addresses.
func TestRunsKeepDatagrams(t *testing.T) { synctest.Test(t, testRunsKeepDatagrams) }

func testRunsKeepDatagrams(t *testing.T) {
	here, there, err := loopback.Pair(loopback.Config{})
	must(0, err)
	receiver := open(t, ringtail.Config{Device: here, Addrs: gatewayAddrs[:1]}).Net()
	sender := open(t, ringtail.Config{Device: there, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.2.15/24")}}).Net()
	to := netip.AddrPortFrom(gatewayAddrs[0].Addr(), 9)
	c := must(receiver.ListenPacket("udp", to.String())).(*api.PacketConn)
	must(0, c.SetReadBuffer(4<<20))
	c.SetDeadline(time.Now().Add(testenv.Patience))
	sources := []net.Conn{must(sender.Dial("udp", to.String())), must(sender.Dial("udp", to.String()))}

	random := rand.New(rand.NewPCG(1, 1))
	var sent []run
	for range 20 {
		source, size := sources[random.IntN(2)], []int{0, 1, 700, 1200, 1400}[random.IntN(5)]
		for range []int{1, 2, 70}[random.IntN(3)] {
			b := bytes.Repeat([]byte{byte(len(sent))}, size)
			must(source.Write(b))
			if len(sent) == 0 {
				time.Sleep(time.Second) // only so many datagrams can wait for ARP
			}
			sent = append(sent, runOfOne(b, source.LocalAddr().(*net.UDPAddr).AddrPort()))
		}
	}
	time.Sleep(time.Second)
	longest := 0
	readPackets(c, func(r run) error {
		datagrams := [][]byte{nil}
		if len(r.data) > 0 {
			datagrams = slices.Collect(slices.Chunk(r.data, r.size))
		}
		if longest = max(longest, len(datagrams)); len(r.data) > maxRunBytes {
			t.Errorf("a run has %d bytes", len(r.data))
		}
		for _, b := range datagrams {
			if want := sent[0]; !bytes.Equal(b, want.data) || r.addr != want.addr {
				t.Fatalf("got %d bytes from %v, want %d from %v", len(b), r.addr, len(want.data), want.addr)
			}
			sent = sent[1:]
		}
		if len(sent) == 0 {
			return net.ErrClosed
		}
		return nil
	})
	if len(sent) > 0 || longest != maxRun {
		t.Errorf("%d datagrams are missing, and the longest run has %d", len(sent), longest)
	}
}

// Linux's GRO may return more datagrams than fit into one batch of a host's socket.
func TestLongRunReachesHostSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := open(t, ringtail.Config{}).Net()
		from, to := must(n.ListenPacket("udp", "127.0.0.1:8")), must(n.ListenPacket("udp", "127.0.0.1:9"))
		sent := run{size: 2, addr: netip.MustParseAddrPort("127.0.0.1:9")}
		for i := range 2*(maxRun+10) + 1 {
			sent.data = append(sent.data, byte(i))
		}
		source := &fakeSocket{runs: []run{sent}}
		var count, dropped atomic.Uint64
		must(0, copyPackets(packetSocketOf(from), source, &count, &dropped, refuseNothing))
		to.SetDeadline(time.Now().Add(time.Second))
		b := make([]byte, 9)
		for want := range slices.Chunk(sent.data, sent.size) {
			if n, _, err := to.ReadFrom(b); !bytes.Equal(b[:n], want) {
				t.Fatalf("read %v, %v; want %v", b[:n], err, want)
			}
		}
		if _, _, err := to.ReadFrom(b); err == nil || int(count.Load()) != len(sent.data) {
			t.Errorf("%d of %d bytes are counted, and a further read returns %v", count.Load(), len(sent.data), err)
		}
	})
}

// A fakeSocket reads some runs, and notes the lengths of the datagrams that it writes.
type fakeSocket struct {
	runs    []run
	written []int
}

func (s *fakeSocket) read(f packetFunc) error {
	for _, r := range s.runs {
		must(0, f(r))
	}
	return nil
}

func (*fakeSocket) writeRun(run) int { return 0 }

func (s *fakeSocket) write(b []byte, _ netip.AddrPort) error {
	s.written = append(s.written, len(b))
	return nil
}

func TestRunsAreCutIntoTheirDatagrams(t *testing.T) {
	var count, dropped atomic.Uint64
	to, s := netip.MustParseAddrPort("127.0.0.1:9"), new(fakeSocket)
	for _, r := range [][2]int{{0, 0}, {1, 1}, {6, 3}, {7, 3}, {2, 3}} {
		s.runs = append(s.runs, run{make([]byte, r[0]), r[1], to})
	}
	must(0, copyPackets(s, s, &count, &dropped, refuseNothing))
	if want := []int{0, 1, 3, 3, 3, 3, 1, 2}; !slices.Equal(s.written, want) {
		t.Errorf("the datagrams have the lengths %v, want %v", s.written, want)
	}
}

func TestDatagramsToTheMachineAllocateNothing(t *testing.T) {
	c := must(net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer c.Close()
	var count, dropped atomic.Uint64
	target, r := machineTarget(c, refuseNothing), runOfOne([]byte("?"), c.LocalAddr().(*net.UDPAddr).AddrPort())
	source := &fakeSocket{runs: slices.Repeat([]run{r}, 100)}
	allocs := testing.AllocsPerRun(1, func() { copyPackets(target, source, &count, &dropped, refuseNothing) })
	if allocs > 10 || count.Load() != 200 {
		t.Errorf("100 datagrams take %v allocations, and two runs send %d", allocs, count.Load())
	}
}

func TestRunsOnTheMachinesSockets(t *testing.T) {
	defer func(release func() string) { udpgso.Release = release }(udpgso.Release)
	listen := func() *net.UDPConn {
		c := must(net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))
		c.SetDeadline(time.Now().Add(testenv.Patience))
		t.Cleanup(func() { c.Close() })
		return c
	}
	from, to := listen(), listen()
	sent := run{bytes.Repeat([]byte("abc"), 1100), 1200, to.LocalAddr().(*net.UDPAddr).AddrPort()}
	receiver := machineTarget(to, refuseNothing)

	udpgso.Release = func() string { return "7.0.0" }
	if n := machineTarget(from, refuseNothing).writeRun(sent); n != 0 {
		t.Errorf("Linux 7.0 gets a GSO packet of %d bytes", n)
	}
	udpgso.Release = func() string { return "7.1.0" }
	if n := machineTarget(from, refuseNothing).writeRun(sent); n != len(sent.data) {
		t.Fatalf("wrote %d bytes of a run", n)
	}
	var got run
	receiver.read(func(r run) error {
		got = run{data: bytes.Clone(r.data), size: r.size}
		return net.ErrClosed
	})
	if !bytes.Equal(got.data, sent.data) || got.size != sent.size {
		t.Errorf("read %d bytes in datagrams of %d", len(got.data), got.size)
	}
}
