package netconf_test

import (
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// TestLoopbackAddressesStayInside: packets may leave by an interface that does not have
// their source address, but never with a loopback address as the source.
func TestLoopbackAddressesStayInside(t *testing.T) {
	w := newWorld(t, 1)
	sent := 0
	h := w.open(stack.Config{Routes: []stack.Route{
		{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.0.0.9")}, {To: netip.MustParsePrefix("::/0"), Via: netip.MustParseAddr("fd00::9")}}},
		stack.Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}})
	w.until("the host is ready", time.Minute, w.isReady)
	w.stations = append(w.stations, func([]byte) { sent++ })
	for _, c := range []struct{ at, far string }{{"127.0.0.1:0", "192.0.2.1:7"}, {"[::1]:0", "[2001:db8::1]:7"}} {
		far := netip.MustParseAddrPort(c.far)
		for _, n := range []api.Network{api.TCP, api.UDP} {
			s := socketOf(t, h, n)
			ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort(c.at)})
			if err := call(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: far}).Err; !errors.Is(err, syscall.ENETUNREACH) {
				t.Errorf("%v from %s to %v: %v", n, c.at, far, err)
			}
			if n == api.TCP {
				continue
			}
			if err := call(t, h, api.Request{Kind: api.KindWrite, Sock: s, Addr: far, Bufs: [][]byte{{1}}}).Err; !errors.Is(err, syscall.ENETUNREACH) {
				t.Errorf("a datagram from %s to %v: %v", c.at, far, err)
			}
		}
	}
	w.settle()
	if sent > 0 {
		t.Errorf("%d packets left", sent)
	}
}

// A host with a long route table has all of its routes, with the longest prefix first.
func TestManyRoutes(t *testing.T) {
	const count = 64_000
	via := netip.MustParseAddr("10.0.0.9")
	routes := []stack.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: via}}
	for i := range count {
		to := netip.AddrFrom4([4]byte{11, byte(i >> 8), byte(i), 0})
		routes = append(routes, stack.Route{To: netip.PrefixFrom(to, 24), Via: via})
	}
	h := newWorld(t, 1).open(stack.Config{Routes: routes}, stack.Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/25")}})
	want := slices.Concat([]stack.Route{{To: netip.MustParsePrefix("10.0.0.0/25")}}, routes[1:], routes[:1])
	same := func(got stack.RouteStats, want stack.Route) bool { return got.To == want.To && got.Via == want.Via }
	if got := h.Stats().Routes; !slices.EqualFunc(got, want, same) {
		t.Errorf("the host has %d routes, which differ from the %d that are expected", len(got), len(want))
	}
}
