package netconf_test

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A neighborWorld is a host that watches its link, with a UDP socket that is connected to a neighbor.
type neighborWorld struct {
	*world
	plug   plug
	peer   *stacktest.Movable
	silent bool // the neighbor's replies are lost
	socket api.Socket
	log    strings.Builder
}

func newNeighborWorld(t *testing.T, addr netip.Addr) *neighborWorld {
	w := &neighborWorld{world: newWorld(t, 1)}
	w.plug.Device = w.dev
	link := w.link()
	link.Send = func(frame []byte) {
		if !w.silent {
			w.send(frame)
		}
	}
	w.peer = stacktest.NewMovable(link, hal.MAC{2, 0, 0, 0, 7, 1})
	addrs := []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 24), netip.PrefixFrom(stacktest.Host6, 64)}
	cfg := stack.Config{Cores: 2, Logger: slog.New(slog.NewTextHandler(&w.log, nil))}
	w.open(cfg, stack.Interface{Device: &w.plug, Addrs: addrs, SLAAC: true})
	w.pass(5 * time.Second)
	w.socket = socketOf(t, w.h, api.UDP)
	ok(t, w.h, api.Request{Kind: api.KindConnect, Sock: w.socket, Addr: netip.AddrPortFrom(addr, 7)})
	return w
}

func forEachFamily(t *testing.T, f func(*testing.T, *neighborWorld)) {
	t.Run("IPv4", func(t *testing.T) { f(t, newNeighborWorld(t, stacktest.Movable4)) })
	t.Run("IPv6", func(t *testing.T) { f(t, newNeighborWorld(t, stacktest.Movable6)) })
}

// replug takes the link down and up. The host reacts within the next second.
func (w *neighborWorld) replug() {
	w.plug.out = true
	w.pass(2 * time.Second)
	w.plug.out = false
	w.pass(time.Millisecond)
}

// write sends a datagram, and returns the destinations of the datagrams that the host has sent at once.
func (w *neighborWorld) write() []hal.MAC {
	w.peer.Sent = nil
	ok(w.t, w.h, api.Request{Kind: api.KindWrite, Sock: w.socket, Bufs: [][]byte{{1}}})
	w.settle()
	return w.peer.Sent
}

// mustReach checks for a while that datagrams reach the neighbor at once.
func (w *neighborWorld) mustReach(d time.Duration) {
	w.t.Helper()
	for start := w.now; w.now.Sub(start) < d; w.pass(250 * time.Millisecond) {
		if got := w.write(); !slices.Equal(got, []hal.MAC{w.peer.MAC}) {
			w.t.Fatalf("after %v a datagram was sent to %v, want %v", w.now.Sub(start), got, w.peer.MAC)
		}
	}
}

func TestNeighborResolvedAfterLinkUpStays(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w *neighborWorld) {
		w.replug()
		w.write()
		w.silent = true
		w.mustReach(6 * time.Second)
	})
}

func TestNeighborIsUsedWhileProbed(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w *neighborWorld) {
		w.write()
		w.replug()
		w.silent = true
		w.mustReach(2 * time.Second)
		w.silent = false
		w.mustReach(time.Second)
		w.silent = true // one reply is enough
		w.mustReach(3 * time.Second)
	})
}

func TestNeighborHasAnotherMACAfterMove(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w *neighborWorld) {
		w.mustReach(time.Second)
		w.replug()
		w.peer.MAC[5]++
		w.pass(time.Second)
		w.mustReach(time.Second)
	})
}

// A guest may be replaced within its first second, and so quickly that no poll finds the link down.
func TestNeighborOfShortLivedGuestIsProbed(t *testing.T) {
	for name, polled := range map[string]uint64{"a poll sees the guest": 1, "no poll sees it": 0} {
		t.Run(name, func(t *testing.T) {
			w := newNeighborWorld(t, stacktest.Movable4)
			w.plug.out = true
			w.pass(2 * time.Second)

			w.plug.out = false
			w.plug.guests = polled
			w.pass(200 * time.Millisecond)
			w.write()

			w.plug.guests = 2
			w.peer.MAC[5]++
			w.pass(time.Second)
			w.mustReach(time.Second)
		})
	}
}

// A switch may forward nothing for a while after the link has come up.
func TestSilentNeighborIsResolvedAgainAfterMove(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w *neighborWorld) {
		w.mustReach(time.Second)
		w.replug()
		w.peer.MAC[5]++
		w.silent = true
		w.pass(4 * time.Second)
		w.silent = false
		w.mustReach(time.Second)
	})
}

func TestSolicitedAdvertisementReplacesCachedMAC(t *testing.T) {
	w := newNeighborWorld(t, stacktest.Movable6)
	w.mustReach(time.Second)
	w.peer.MAC[5]++
	w.send(w.peer.Advertisement(w.mac(), stacktest.Host6, 0x60))
	w.settle()
	w.mustReach(time.Second)
}

func TestDropsForUnresolvedNextHopAreLogged(t *testing.T) {
	forEachFamily(t, func(t *testing.T, w *neighborWorld) {
		const queueLen = 256
		w.silent = true
		for n := 1; n <= queueLen+10; n++ {
			w.write()
			drops := max(n-queueLen, 0)
			counted := w.h.Stats().IP.OutErrors
			lines := strings.Count(w.log.String(), "queue for an unresolved next hop")
			if counted != uint64(drops) || lines != min(drops, 1) {
				t.Fatalf("after %d datagrams, %d drops are counted, and the log is:\n%s", n, counted, &w.log)
			}
		}
	})
}
