package host_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// On every device a socket on all addresses receives the groups that it has joined, before or after its bind,
// and pops and batches name the group. Unicast arrives only at the host's address.
func TestMulticastOnEveryDevice(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ feature, flags, addr string }{
		{"tap", "--hal kernel:", "10.99.0.2"},
		{"tap", "--hal kernel: --addr 10.99.0.2/24", "10.99.0.2"},
		{"tap", "--hal kernel: --addr fd99::2/64", "fd99::2"},
		{"packet", "--hal packet:s0 --addr 10.99.0.3/24 --cores 2", "10.99.0.3"},
		{"packet", "--hal packet:s0 --addr fd99::3/64", "fd99::3"},
		{"packet", "--hal packet:s0 --addr kernel", "10.99.0.2"},
		{"afxdp", "--hal afxdp:s0 --addr 10.99.0.3/24", "10.99.0.3"},
		{"afxdp", "--hal afxdp:s0?ignore-firewall --addr kernel", "10.99.0.2"},
	} {
		t.Run(test.flags, func(t *testing.T) {
			t.Parallel()
			testenv.Need(t, test.feature, netlab.Available())
			lab := netlab.New(t)
			here, there := lab.Namespace("here"), lab.Namespace("there")
			lab.Veth(
				netlab.Port{NS: here, Name: "s0", Addrs: []string{"10.99.0.2/24", "10.99.0.4/24", "fd99::2/64", "fd99::4/64"}},
				netlab.Port{NS: there, Name: "c0", Addrs: []string{"10.99.0.1/24", "fd99::1/64"}},
			)
			there.Run("ip", "route", "add", "224.0.0.0/4", "dev", "c0")
			if !strings.Contains(test.flags, "/") { // without an address of the host, the routes choose the interface
				here.Run("ip", "route", "add", "224.0.0.0/4", "dev", "s0")
			}
			receiveGroups(t, here, there, test.flags, netip.MustParseAddr(test.addr))
		})
	}
}

func receiveGroups(t *testing.T, here, there *netlab.Namespace, flags string, addr netip.Addr) {
	const port, groups = 7000, 70 // more than the filter of packet: lists
	network, wildcard, first, other := api.UDP4, "0.0.0.0", "239.1.1.1", "10.99.0.4"
	if addr.Is6() {
		network, wildcard, first, other = api.UDP6, "::", "ff05::101", "fd99::4"
	}
	here.Run("sysctl", "-qw", "net.ipv4.igmp_max_memberships=100")
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()

	var qd api.QD
	lib := openIn(t, here, flags).LibOS()
	orPanic(0, here.Do(func() (err error) { qd, err = lib.Socket(network); return err }))
	early := netip.MustParseAddr(first)
	late := early
	orPanic(0, here.Do(func() error { return lib.Join(qd, early) }))
	orPanic(0, here.Do(func() error { return lib.Bind(qd, netip.AddrPortFrom(netip.MustParseAddr(wildcard), port)) }))
	for range groups - 1 {
		late = late.Next()
		orPanic(0, here.Do(func() error { return lib.Join(qd, late) }))
	}

	var sender *net.UDPConn
	orPanic(0, there.Do(func() (err error) { sender, err = net.ListenUDP("udp", nil); return err }))
	defer sender.Close()
	send := func(to netip.Addr) {
		orPanic(sender.WriteToUDPAddrPort([]byte(to.String()), netip.AddrPortFrom(to, port)))
	}
	expect := func(to netip.Addr) {
		t.Helper()
		var want netip.AddrPort
		if to.IsMulticast() {
			want = netip.AddrPortFrom(to, port)
		}
		pop := orPanic(lib.Pop(qd))
		send(to)
		done := orPanic(lib.Wait(ctx, pop))
		if done.Err != nil || string(done.SGA.Segs[0]) != to.String() || done.To != want {
			t.Fatalf("of a datagram to %v, a pop returns %+v", to, done)
		}
		done.SGA.Free()
		send(to)
		batch := []api.Message{{Buffers: [][]byte{make([]byte, 99)}}}
		orPanic(lib.Wait(ctx, orPanic(lib.PopBatch(qd, batch))))
		if m := batch[0]; m.Group != want.Addr() || m.Local.IsValid() == to.IsMulticast() {
			t.Fatalf("of a datagram to %v, a batch returns the group %v and the address %v", to, m.Group, m.Local)
		}
	}
	expect(early)
	expect(late)
	if strings.Contains(flags, "/") {
		send(netip.MustParseAddr(other))
	}
	orPanic(0, lib.Leave(qd, early))
	send(early)
	expect(addr)
	expect(late)
}
