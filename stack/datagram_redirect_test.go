package stack

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// A datagram inherits nothing from the datagram before it, although it may skip the route's key.
func TestDatagramsDoNotDependOnTheLastDestination(t *testing.T) {
	got, want := sendToRandomPeers(t, false), sendToRandomPeers(t, true)
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("after\n%s\ncomes\n%s\nwant\n%s", got[max(i-1, 0)], got[i], want[i])
		}
	}
}

// sendToRandomPeers returns the results and the frames of a fixed sequence of writes, during which
// neighbors change their MAC addresses. With forgets, each write has to look up its route.
func sendToRandomPeers(t *testing.T, forgets bool) (outcomes []string) {
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	other, far, err := loopback.Pair(loopback.Config{MAC: hal.MAC{2, 0, 0, 0, 1, 1}})
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	var neighbors []Neighbor
	for i, a := range []string{"10.0.0.2", "10.0.0.3", "fd00::2", "fe80::2", "fe80::3"} {
		neighbors = append(neighbors, Neighbor{addr(a), hal.MAC{2, 0, 0, 0, 2, byte(i)}})
	}
	s := &sender{world: newWorldOn(t, 1, loopback.Config{MAC: hal.MAC{2, 0, 0, 0, 0, 1}})}
	h := s.open(Config{
		Interfaces: []Interface{{
			Name: "other", Device: other, Addrs: []netip.Prefix{prefix("fd01::1/64")}, Neighbors: neighbors[3:],
		}},
		Routes: []Route{
			{To: prefix("0.0.0.0/0"), Via: addr("10.0.0.2")},
			{To: prefix("192.0.2.0/24"), Via: addr("10.0.0.3")},
			{To: prefix("::/0"), Via: addr("fd00::2")},
		},
	}, Interface{
		Name:      "main",
		Addrs:     []netip.Prefix{prefix("10.0.0.1/24"), prefix("10.0.0.9/24"), prefix("fd00::1/64")},
		Neighbors: neighbors,
	})
	defer h.Close()
	s.until("the host is ready", time.Minute, s.isReady)
	s.pass(time.Minute)
	sockets := []api.Socket{
		listen(t, h, api.UDP, "[::]:1"), listen(t, h, api.UDP4, "0.0.0.0:2"),
		listen(t, h, api.UDP, "10.0.0.1:3"), listen(t, h, api.UDP, "10.0.0.9:4"),
		listen(t, h, api.UDP6, "[fd00::1]:5"), listen(t, h, api.UDP6, "[::]:6"),
	}
	peers := []string{
		"10.0.0.2:7", "10.0.0.2:8", "10.0.0.2:0", "10.0.0.3:7", "10.0.0.1:7", "0.0.0.0:7",
		"192.0.2.1:7", "192.0.2.2:7", "198.51.100.1:7", "[fd00::2]:7", "[2001:db8::1]:7",
		"[2001:db8::2]:7", "[fe80::2%main]:7", "[fe80::2%other]:7", "[fe80::2]:7",
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		n := neighbors[rng.IntN(len(neighbors))]
		n.MAC[1] = byte(round)
		for _, l := range h.own.links {
			if round%4 == 0 {
				addNeighbor(t, h, l, n)
			}
		}
		sock := sockets[rng.IntN(len(sockets))]
		for range 20 {
			if forgets {
				ok(t, h, api.Request{Kind: api.KindOption, Sock: sock, Opt: api.DSCP(0)})
			}
			to := netip.MustParseAddrPort(peers[rng.IntN(len(peers))])
			m := api.Message{Addr: to}
			if rng.IntN(8) == 0 {
				m.Local = addr("10.0.0.9")
			}
			r := call(t, h, api.Request{Kind: api.KindWrite, Sock: sock, Batch: []api.Message{m}})
			s.sent = nil
			s.waiting()
			outcomes = append(outcomes, fmt.Sprintf("to %v: %v, %x", to, r.Err, s.sent))
		}
	}
	return outcomes
}
