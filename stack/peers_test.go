package stack

import (
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// All IPv6 addresses of a /64 count as one peer.
func TestPrefixIsOnePeer(t *testing.T) { forEachTCP(t, testPrefixIsOnePeer) }

func testPrefixIsOnePeer(t *testing.T, cfg Config) {
	synctest.Test(t, func(t *testing.T) {
		da, db, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		a := host(t, Config{}, "a", da, "fd00::1/64", "fd00::2/64", "fd00::3/64", "fd00:0:0:1::1/64")
		b := host(t, Config{TCP: cfg.TCP, Limits: Limits{ConnsPerPeer: 2}}, "b", db, "fd00::b/64", "fd00:0:0:1::b/64")
		ready(t, a, b)
		connect := func(from, to string) (connected, accepted flight) {
			l := listen(t, b, api.TCP, to)
			accepted = submit(b, api.Request{Kind: api.KindAccept, Sock: l})
			s := socketOf(t, a, api.TCP)
			ok(t, a, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(netip.MustParseAddr(from), 0)})
			return submit(a, api.Request{Kind: api.KindConnect, Sock: s, Addr: netip.MustParseAddrPort(to)}), accepted
		}
		for i, from := range []string{"fd00::1", "fd00::2"} {
			connected, accepted := connect(from, netip.AddrPortFrom(netip.MustParseAddr("fd00::b"), uint16(80+i)).String())
			if r := await(t, a, connected); r.Err != nil {
				t.Fatal(r.Err)
			}
			await(t, b, accepted) // the connection counts from then on
		}
		third, _ := connect("fd00::3", "[fd00::b]:90")
		synctest.Wait()
		if n := b.Stats().Interfaces[0].Drops["rx-connection-limit"]; n == 0 {
			t.Error("a third address of the same /64 gets in")
		}
		stillWaits(t, third)
		other, _ := connect("fd00:0:0:1::1", "[fd00:0:0:1::b]:91")
		if r := await(t, a, other); r.Err != nil {
			t.Errorf("another /64: %v", r.Err)
		}
	})
}
