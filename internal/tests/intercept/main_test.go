package intercept

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A link is one end of a TUN in memory.
type link struct {
	in, out chan []byte
	closed  chan struct{}
	once    *sync.Once
}

func newLink() (a, b link) {
	a = link{make(chan []byte, 1024), make(chan []byte, 1024), make(chan struct{}), new(sync.Once)}
	return a, link{a.out, a.in, a.closed, a.once}
}

func (link) MTU() (int, error) { return 1500, nil }
func (link) BatchSize() int    { return 1 }

func (l link) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l link) Read(bufs [][]byte, sizes []int, offset int) (int, error) {
	select {
	case p := <-l.in:
		sizes[0] = copy(bufs[0][offset:], p)
		return 1, nil
	case <-l.closed:
		return 0, io.EOF
	}
}

func (l link) Write(bufs [][]byte, offset int) (int, error) {
	for _, b := range bufs {
		select {
		case l.out <- bytes.Clone(b[offset:]):
		case <-l.closed:
			return 0, io.EOF
		}
	}
	return len(bufs), nil
}

// A family holds what differs between IPv4 and IPv6.
type family struct {
	udp, icmp      string
	client, remote netip.Addr // no host has remote, or the addresses after it
	request, reply byte       // the ICMP types of an echo
}

var families = []family{
	{"udp4", "icmp4", netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("203.0.113.1"), 8, 0},
	{"udp6", "icmp6", netip.MustParseAddr("2001:db8:1::7"), netip.MustParseAddr("2001:db8:2::1"), 128, 129},
}

// far returns the nth address of another host, with a port of its own.
func (f family) far(n int) netip.AddrPort {
	ip := f.remote
	for range n {
		ip = ip.Next()
	}
	return netip.AddrPortFrom(ip, uint16(1000+n))
}

func openStack(t *testing.T, cfg stack.Config, dev hal.Device, addrs ...string) *stack.Host {
	i := stack.Interface{Device: dev}
	for _, a := range addrs {
		i.Addrs = append(i.Addrs, netip.MustParsePrefix(a))
	}
	cfg.NoAddressCheck, cfg.Interfaces = true, []stack.Interface{i}
	h := must(stack.New(cfg))
	t.Cleanup(func() { h.Close() })
	must(0, h.Ready(t.Context()))
	return h
}

// A rig is a machine whose packets to other hosts reach a proxy.
type rig struct {
	*testing.T
	family
	machine, proxy *api.Net
	proxyHost      *stack.Host
	lib            *api.LibOS // of the proxy
}

func newRig(t *testing.T, f family, machine, proxy *stack.Host) rig {
	lib := api.New(proxy, api.Config{})
	return rig{t, f, api.New(machine, api.Config{}).Net(), lib.Net(), proxy, lib}
}

// onTUN returns a machine without a gateway, and a proxy without an address.
func onTUN(t *testing.T, cfg stack.Config) (machine, proxy *stack.Host) {
	a, b := newLink()
	machine = openStack(t, stack.Config{TCP: cfg.TCP}, must(tun.New(a)), "192.0.2.7/32", "2001:db8:1::7/128")
	return machine, openStack(t, cfg, must(tun.New(b)))
}

// onEthernet returns a machine and its gateway, on a link with offloads and a queue for each core.
func onEthernet(t *testing.T, cfg stack.Config) (machine, proxy *stack.Host) {
	a, b, err := loopback.Pair(loopback.Config{Queues: max(cfg.Cores, 1)})
	must(0, err)
	routes := []stack.Route{
		{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("192.0.2.1")},
		{To: netip.MustParsePrefix("::/0"), Via: netip.MustParseAddr("2001:db8:1::1")},
	}
	machine = openStack(t, stack.Config{Routes: routes}, a, "192.0.2.7/24", "2001:db8:1::7/64")
	return machine, openStack(t, cfg, b, "192.0.2.1/24", "2001:db8:1::1/64")
}

// eachRig runs a test in virtual time, for both IP versions on each kind of host.
func eachRig(t *testing.T, test func(r rig)) {
	for _, kind := range []struct {
		name string
		open func(*testing.T, stack.Config) (machine, proxy *stack.Host)
		cfg  stack.Config
		core int // that intercepts
	}{
		{"tun", onTUN, stack.Config{}, 0},
		{"tun-gvisor", onTUN, stack.Config{TCP: stack.TCPGVisor}, 0},
		{"tun-second-core", onTUN, stack.Config{Cores: 2}, 1},
		{"ethernet", onEthernet, stack.Config{}, 0},
		{"ethernet-4-cores", onEthernet, stack.Config{Cores: 4}, 0},
		{"ethernet-last-core", onEthernet, stack.Config{Cores: 4, TCP: stack.TCPGVisor}, 3},
	} {
		for _, f := range families {
			t.Run(kind.name+"-"+f.udp, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					machine, proxy := kind.open(t, kind.cfg)
					lib := api.New(proxy, api.Config{Strict: true})
					if kind.core > 0 {
						lib = lib.PerCore()[kind.core]
					}
					test(rig{t, f, api.New(machine, api.Config{}).Net(), lib.Net(), proxy, lib})
				})
			})
		}
	}
}

// intercept returns an interceptor of the proxy, whose Next waits for at most an hour.
func (r rig) intercept(network string, cfg api.InterceptConfig) *api.Interceptor {
	in := must(r.proxy.Intercept(network, cfg))
	in.SetDeadline(time.Now().Add(time.Hour))
	return in
}

// socket returns an unconnected socket of the machine.
func (r rig) socket(network string) *api.PacketConn {
	address := ":0"
	if network == r.icmp {
		address = ""
	}
	return must(r.machine.ListenPacket(network, address)).(*api.PacketConn)
}

// addressOf returns the address at which the proxy sees a socket of the machine.
func (r rig) addressOf(c *api.PacketConn) netip.AddrPort {
	return netip.AddrPortFrom(r.client, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
}

func accept(in *api.Interceptor) *api.PacketConn {
	return must(must(in.Next()).Accept()).(*api.PacketConn)
}

func read(c *api.PacketConn) ([]byte, netip.AddrPort, error) {
	b := make([]byte, 64<<10)
	c.SetReadDeadline(time.Now().Add(testenv.Patience))
	n, from, err := c.ReadFromUDPAddrPort(b)
	return b[:n], from, err
}

// expect reads a datagram, and compares it and its address.
func expect(t *testing.T, c *api.PacketConn, want []byte, address netip.AddrPort) {
	t.Helper()
	if got, a, err := read(c); err != nil || a != address || !bytes.Equal(got, want) {
		t.Fatalf("read %d bytes %.20q with %v, %v; want %d bytes %.20q with %v", len(got), got, a, err, len(want), want, address)
	}
}

func expectError(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func expectNoRequest(t *testing.T, in *api.Interceptor) {
	t.Helper()
	in.SetDeadline(time.Now().Add(time.Second))
	defer in.SetDeadline(time.Now().Add(time.Hour))
	if p, err := in.Next(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Next returns %+v, %v", p, err)
	}
}

// pattern returns n bytes that depend on n.
func pattern(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(n + i*i>>3)
	}
	return b
}

// echo returns an ICMP echo message of a type, without an identifier and a checksum.
func echo(kind, seq byte, size int) []byte { return append([]byte{kind, 7: seq}, pattern(size)...) }

func udpAddr(a netip.AddrPort) net.Addr { return net.UDPAddrFromAddrPort(a) }
