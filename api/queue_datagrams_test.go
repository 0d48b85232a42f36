package api_test

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// wiredLibs returns the APIs of two hosts on a wire, 10.0.0.1 and 10.0.0.2.
func wiredLibs(t testing.TB, wire loopback.Config) (libs [2]*api.LibOS) {
	t.Helper()
	da, db, err := loopback.Pair(wire)
	if err != nil {
		t.Fatal(err)
	}
	for i, dev := range []stack.Interface{{Device: da}, {Device: db}} {
		dev.Addrs = []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + i)}), 24)}
		h, err := newHost(stack.Config{Interfaces: []stack.Interface{dev}})
		if err != nil {
			t.Fatal(err)
		}
		libs[i] = api.New(h, api.Config{})
		t.Cleanup(func() { libs[i].Exit() })
	}
	return libs
}

func places(n int) []api.Message {
	ms := make([]api.Message, n)
	for i := range ms {
		ms[i].Buffers = [][]byte{make([]byte, 100)}
	}
	return ms
}

func texts(ms []api.Message) (s []string) {
	for _, m := range ms {
		s = append(s, string(m.Buffers[0][:m.N]))
	}
	return s
}

// TestBatchesOnNetAPI sends batches there and back, and checks the addresses.
func TestBatchesOnNetAPI(t *testing.T) {
	libs := wiredLibs(t, loopback.Config{})
	server := must1(libs[1].Net().ListenPacket("udp", "10.0.0.2:7")).(*api.PacketConn)
	defer server.Close()
	client := must1(libs[0].Net().Dial("udp", "10.0.0.2:7")).(*api.PacketConn)
	defer client.Close()
	ms := places(20)
	for i := range ms {
		ms[i].Buffers[0] = fmt.Appendf(nil, "%02d", i)
	}
	if n, err := client.WriteBatch(ms); n != 20 || err != nil {
		t.Fatal(n, err)
	}
	in := places(32)
	for got := 0; got < 20; {
		n, err := server.ReadBatch(in)
		if n == 0 || err != nil {
			t.Fatal(n, err)
		}
		for i, s := range texts(in[:n]) {
			if s != fmt.Sprintf("%02d", got+i) || in[i].Addr.String() != client.LocalAddr().String() {
				t.Errorf("datagram %d is %q, from %v", got+i, s, in[i].Addr)
			}
			in[i].Buffers[0] = in[i].Buffers[0][:in[i].N]
		}
		if k, err := server.WriteBatch(in[:n]); k != n || err != nil {
			t.Fatal(k, err)
		}
		got += n
		in = places(32)
	}
	for got := 0; got < 20; {
		n, err := client.ReadBatch(in)
		if n == 0 || err != nil {
			t.Fatal(n, err)
		}
		if s := texts(in[:1])[0]; s != fmt.Sprintf("%02d", got) {
			t.Errorf("the echo %d is %q", got, s)
		}
		got += n
	}

	server.SetReadDeadline(time.Now().Add(time.Millisecond))
	var op *net.OpError
	if n, err := server.ReadBatch(in); n != 0 || !errors.As(err, &op) || !op.Timeout() {
		t.Errorf("after the deadline: %d, %v", n, err)
	}
	if n, err := server.ReadBatch(nil); n != 0 || err != nil {
		t.Errorf("nothing: %d, %v", n, err)
	}
	if n, err := server.WriteBatch(nil); n != 0 || err != nil {
		t.Errorf("nothing to send: %d, %v", n, err)
	}
	if _, err := server.WriteBatch(places(1)); err == nil {
		t.Error("a datagram to nobody was sent")
	}
	ms[1].Addr = netip.MustParseAddrPort("10.0.0.2:8")
	if n, err := client.WriteBatch(ms); n != 0 || !errors.Is(err, net.ErrWriteToConnected) {
		t.Errorf("with an address, on a connected socket: %d, %v", n, err)
	}
	server.Close()
	if _, err := server.ReadBatch(in); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// TestBatchesOnQueueAPI sends and receives many datagrams per completion.
func TestBatchesOnQueueAPI(t *testing.T) {
	libs := wiredLibs(t, loopback.Config{})
	at := netip.MustParseAddrPort("10.0.0.2:7")
	server := must1(libs[1].Socket(api.UDP))
	must(libs[1].Bind(server, at))
	client := must1(libs[0].Socket(api.UDP))

	in := places(8)
	pop := must1(libs[1].PopBatch(server, in))
	ms := places(8)
	for i := range ms {
		ms[i].Addr, ms[i].Buffers[0] = at, fmt.Appendf(nil, "%d", i)
	}
	sent := wait(t, libs[0], must1(libs[0].PushBatch(client, ms)))
	if sent.N != 8 || len(sent.Batch) != 8 || sent.Op != api.OpPush {
		t.Errorf("pushed: %+v", sent)
	}
	var got []string
	for len(got) < 8 {
		c := wait(t, libs[1], pop)
		if c.N == 0 || &c.Batch[0] != &in[0] || !c.Batch[0].Addr.Addr().Is4() {
			t.Fatalf("popped: %+v", c)
		}
		got = append(got, texts(c.Batch[:c.N])...)
		sub := []api.Submission{{Op: api.OpPop, QD: server, Batch: in}}
		must1(libs[1].Submit(sub))
		pop = sub[0].Token
	}
	must(libs[1].Drop(pop))
	if fmt.Sprint(got) != "[0 1 2 3 4 5 6 7]" {
		t.Errorf("got %v", got)
	}

	mem := must1(libs[0].MemoryQueue(api.MemoryLimit{}))
	if c := wait(t, libs[0], must1(libs[0].PushBatch(mem, ms))); !errors.Is(c.Err, syscall.EOPNOTSUPP) {
		t.Errorf("on a memory queue: %+v", c)
	}
	if _, err := libs[0].PopBatch(client, nil); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("an empty batch: %v", err)
	}
	if _, err := libs[0].PopBatch(client+1000, in); !errors.Is(err, syscall.EBADF) {
		t.Errorf("no queue: %v", err)
	}
}

// TestBatchesAllocateNothing checks both APIs.
func TestBatchesAllocateNothing(t *testing.T) {
	if testenv.Race {
		t.Skip("pools are not deterministic under the race detector")
	}
	l := api.New(&stub{}, api.Config{})
	defer l.Exit()
	qd := must1(l.Socket(api.UDP))
	c := must1(l.Net().Dial("udp", "10.0.0.2:7")).(*api.PacketConn)
	ms := places(16)
	for name, f := range map[string]func(){
		"PushBatch":  func() { must1(l.Wait(ctx, must1(l.PushBatch(qd, ms)))) },
		"PopBatch":   func() { must1(l.Wait(ctx, must1(l.PopBatch(qd, ms)))) },
		"ReadBatch":  func() { must1(c.ReadBatch(ms)) },
		"WriteBatch": func() { must1(c.WriteBatch(ms)) },
	} {
		if n := testing.AllocsPerRun(1000, f); n != 0 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

// A caller that builds the address for each write can keep it on its stack.
func TestWriteToUDPAllocatesNothing(t *testing.T) {
	if testenv.Race {
		t.Skip("pools are not deterministic under the race detector")
	}
	l := api.New(&stub{}, api.Config{})
	defer l.Exit()
	c := must1(l.Net().ListenPacket("udp", ":7")).(*api.PacketConn)
	p, ip := make([]byte, 10), net.IPv4(10, 0, 0, 2)
	if n := testing.AllocsPerRun(100, func() { must1(c.WriteToUDP(p, &net.UDPAddr{IP: ip, Port: 7})) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
