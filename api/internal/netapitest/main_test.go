package netapitest

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(16) // most of the tests wait for deadlines
	goleak.VerifyTestMain(m)
}

// A netAPI is package net, or the net API of package api.
type netAPI interface {
	dial(ctx context.Context, o dialOptions, network, address string) (net.Conn, error)
	listen(network, address string, backlog int) (net.Listener, error)
	listenPacket(network, address string) (net.PacketConn, error)
	// join makes a socket a member of a multicast group, on the interface with the address
	// on. leave ends the membership.
	join(c net.PacketConn, group, on netip.Addr) error
	leave(c net.PacketConn, group, on netip.Addr) error
}

// dialOptions are the options of both dialers that the tests use.
type dialOptions struct {
	timeout   time.Duration
	local     netip.AddrPort
	udp       bool // local is an address of UDP
	keepAlive net.KeepAliveConfig
	control   func(network, address string) error
}

// packageNet is package net. do runs a function in the network namespace for its sockets.
type packageNet struct{ do func(func() error) error }

func callDirectly(f func() error) error { return f() }

func (p packageNet) dial(ctx context.Context, o dialOptions, network, address string) (c net.Conn, err error) {
	d := net.Dialer{Timeout: o.timeout, KeepAliveConfig: o.keepAlive}
	if o.local.IsValid() {
		d.LocalAddr = net.TCPAddrFromAddrPort(o.local)
	}
	if o.local.IsValid() && o.udp {
		d.LocalAddr = net.UDPAddrFromAddrPort(o.local)
	}
	if o.control != nil {
		d.Control = func(network, address string, _ syscall.RawConn) error { return o.control(network, address) }
	}
	err = p.do(func() (err error) {
		c, err = d.DialContext(ctx, network, address)
		return err
	})
	return c, err
}

func (p packageNet) listenPacket(network, address string) (c net.PacketConn, err error) {
	err = p.do(func() (err error) { c, err = net.ListenPacket(network, address); return err })
	return c, err
}

type ringtailNet struct{ *api.Net }

func (n ringtailNet) dial(ctx context.Context, o dialOptions, network, address string) (net.Conn, error) {
	d := api.Dialer{Net: n.Net, Timeout: o.timeout, LocalAddr: o.local, KeepAliveConfig: o.keepAlive}
	if o.control != nil {
		d.Control = func(_ context.Context, network, address string, _ func(api.Option) error) error {
			return o.control(network, address)
		}
	}
	return d.DialContext(ctx, network, address)
}

func (n ringtailNet) listen(network, address string, backlog int) (net.Listener, error) {
	c := api.ListenConfig{Net: n.Net, Backlog: backlog}
	return c.Listen(ctx, network, address)
}

func (n ringtailNet) listenPacket(network, address string) (net.PacketConn, error) {
	return n.ListenPacket(network, address)
}

func (n ringtailNet) join(c net.PacketConn, group, _ netip.Addr) error {
	return c.(*api.PacketConn).JoinGroup(group)
}

func (n ringtailNet) leave(c net.PacketConn, group, _ netip.Addr) error {
	return c.(*api.PacketConn).LeaveGroup(group)
}

// A testbed has the two ends of the connections of a test, which may be the same, and
// addresses for error cases.
type testbed struct {
	near, far         netAPI
	nearAddr, farAddr netip.Addr
	ours              bool // the near end is the net API of package api

	broadcast netip.Addr // of the link, with IPv4

	// These are set only in testbeds for rows that need them.
	silent         netip.Addr    // has a neighbor entry, and never answers
	unassigned     netip.Addr    // on the same link; no host has it
	resolveTimeout time.Duration // after which address resolution fails
	noRoute        netip.Addr    // to which there is no route
	disconnect     func()        // makes the far end unreachable

	// The far end is the router for these, and answers with an ICMP error.
	prohibited, unreachable, unknown netip.Addr
}

var ctx = context.Background()

// kernelHere uses the kernel's loopback interface. It skips other systems than Linux,
// because the table records the results of Linux.
func kernelHere(t *testing.T, addr string) testbed {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the kernel is not Linux")
	}
	testenv.NeedLoopback(t, addr)
	ip, f := netip.MustParseAddr(addr), packageNet{callDirectly}
	w := testbed{near: f, far: f, nearAddr: ip, farAddr: ip}
	if ip.Is4() {
		w.broadcast = netip.AddrFrom4([4]byte{127, 255, 255, 255})
	}
	return w
}

// needBothFamilies skips the test if the testbed uses the machine's loopback interface, and that has no IPv6.
func (w testbed) needBothFamilies(t testing.TB) {
	t.Helper()
	if w.nearAddr.IsLoopback() {
		testenv.NeedLoopback(t, "::1")
	}
}

var wires atomic.Int64

// onWire makes a testbed of two hosts on a wire in memory.
func onWire(t testing.TB, near, far string) (w testbed, hosts [2]*stack.Host) {
	spec := fmt.Sprintf("loopback:netapitest-%d-%d", os.Getpid(), wires.Add(1))
	return onDevices(t, near, far, must1(hal.Open(spec)), must1(hal.Open(spec)))
}

// onDevices makes a testbed of two hosts on two connected devices.
func onDevices(t testing.TB, near, far string, nearDev, farDev hal.Device) (w testbed, hosts [2]*stack.Host) {
	w = testbed{ours: true}
	hosts[0], w.near, w.nearAddr = ourHost(t, nearDev, near)
	hosts[1], w.far, w.farAddr = ourHost(t, farDev, far)
	w.setAddrs()
	for _, h := range hosts {
		if err := h.Ready(ctx); err != nil {
			t.Fatal(err)
		}
	}
	return w, hosts
}

// setAddrs sets the addresses for error cases, by the address of the near end.
func (w *testbed) setAddrs() {
	w.silent, w.unassigned, w.resolveTimeout = neighbor(w.nearAddr, silentHost), neighbor(w.nearAddr, 77), 5*time.Second
	w.noRoute, w.broadcast = netip.MustParseAddr("192.0.2.1"), neighbor(w.nearAddr, 255)
	if w.nearAddr.Is6() {
		w.noRoute, w.broadcast = netip.MustParseAddr("2001:db8::1"), netip.Addr{}
	}
}

const silentHost = 66

// neighbor returns a with another last byte.
func neighbor(a netip.Addr, last byte) netip.Addr {
	b := a.AsSlice()
	b[len(b)-1] = last
	n, _ := netip.AddrFromSlice(b)
	return n
}

// ourHost makes a host, and returns its net API and its address, too. The host is closed at the
// end of the test, and an error of the close fails the test.
func ourHost(t testing.TB, dev hal.Device, prefix string, routes ...stack.Route) (*stack.Host, netAPI, netip.Addr) {
	p := netip.MustParsePrefix(prefix)
	h := must1(stack.New(stack.Config{Name: prefix, TCP: testenv.TCP(), Cores: testenv.Cores(), NoAddressCheck: true, Routes: routes, Interfaces: []stack.Interface{{
		Name: "if0", Device: dev, Addrs: []netip.Prefix{p},
		Neighbors: []stack.Neighbor{{Addr: neighbor(p.Addr(), silentHost), MAC: hal.MAC{2, 0, 0, 0, 0, silentHost}}},
	}}}))
	lib := api.New(h, api.Config{})
	t.Cleanup(func() {
		if err := lib.Exit(); err != nil {
			t.Errorf("Exit: %v", err)
		}
	})
	return h, ringtailNet{lib.Net()}, p.Addr()
}

// must1 returns v, and panics if err is not nil.
func must1[T any](v T, err error) T {
	must(err)
	return v
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// checkHostsEmpty checks that hosts have no socket, op or connection left. It waits for
// that, because closed connections may still exchange segments.
func checkHostsEmpty(t *testing.T, hosts []*stack.Host) {
	t.Helper()
	end := time.Now().Add(testenv.Patience)
	for _, h := range hosts {
		s := h.Stats()
		for (s.Sockets != 0 || s.Waiting != 0 || s.Posted != 0 || s.PeerConns != 0) && time.Now().Before(end) {
			time.Sleep(time.Millisecond)
			s = h.Stats()
		}
		if s.Sockets != 0 || s.Waiting != 0 || s.Posted != 0 || s.PeerConns != 0 {
			t.Errorf("left in %s: %d sockets, %d ops and %d posted, %d connections of peers", s.Host, s.Sockets, s.Waiting, s.Posted, s.PeerConns)
		}
	}
}
