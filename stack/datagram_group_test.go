package stack

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// groupReads counts the multicast datagrams that bypass gVisor, or leaves all of them to gVisor.
type groupReads struct {
	bridge.DatagramReads
	on bool
	n  int
}

func (g *groupReads) FillGroup(h *offload.Headers, nic tcpip.NICID, payload []byte, size int) bool {
	filled := g.on && g.DatagramReads.FillGroup(h, nic, payload, size)
	if filled {
		g.n++
	}
	return filled
}

// Multicast reaches the same sockets on the fast path as through gVisor.
func TestMulticastMatchesGVisor(t *testing.T) {
	fast, bypassed := useGroups(t, true)
	slow, _ := useGroups(t, false)
	for i := range fast {
		if fast[i] != slow[i] {
			t.Errorf("fast path: %s\ngVisor:    %s", fast[i], slow[i])
		}
	}
	if want := 8; bypassed != want {
		t.Errorf("%d datagrams have bypassed gVisor, want %d", bypassed, want)
	}
}

// useGroups returns what sockets of all kinds receive on one port while their memberships change, and how
// many datagrams have taken the fast path.
func useGroups(t *testing.T, fastPath bool) (results []string, bypassed int) {
	synctest.Test(t, func(t *testing.T) {
		h, peer := datagramPair(t, Config{})
		reads := &groupReads{DatagramReads: &h.own.datagrams, on: fastPath}
		h.own.do(func() { h.own.links[0].bridge.SetDatagramReads(reads) })
		var sockets []api.Socket
		for _, k := range []struct {
			network api.Network
			at      string
		}{
			{api.UDP4, "0.0.0.0:7"}, {api.UDP6, "[::]:7"}, {api.UDP, "[::]:7"}, {api.UDP, "0.0.0.0:7"},
			{api.UDP4, "10.0.0.1:7"}, {api.UDP4, "239.1.1.1:7"}, {api.UDP, "239.1.1.2:7"}, {api.UDP4, "0.0.0.0:8"},
		} {
			s := socketOf(t, h, k.network)
			ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(true)})
			if k.at == "239.1.1.1:7" { // gVisor binds only to a group that the host has joined
				ok(t, h, api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.MustParseAddrPort(k.at)})
			}
			if r := <-submit(h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort(k.at)}).done; r.Err != nil {
				results = append(results, fmt.Sprint("bind to ", k.at, ": ", r.Err))
			}
			sockets = append(sockets, s)
		}
		sender := socketOf(t, peer, api.UDP)
		step := func(kind api.Kind, socket int, addr string) {
			ok(t, h, api.Request{Kind: kind, Sock: sockets[socket], Addr: netip.MustParseAddrPort(addr)})
			for _, to := range []string{"239.1.1.1:7", "239.1.1.2:7", "[ff05::7]:7", "239.1.1.1:9"} {
				ok(t, peer, api.Request{Kind: api.KindWrite, Sock: sender, Batch: messages(1, 5, to)})
				synctest.Wait()
			}
			for i, s := range sockets {
				batch := messages(9, 9, "")
				read := submit(h, api.Request{Kind: api.KindRead, Sock: s, Batch: batch})
				synctest.Wait()
				h.Cancel(read.ticket, syscall.ECANCELED)
				line := fmt.Sprintf("after %v of socket %d, socket %d:", kind, socket, i)
				for _, m := range batch[:(<-read.done).N] {
					line += fmt.Sprint(" ", m.Group, " from ", m.Addr.Addr())
				}
				results = append(results, line)
			}
			stats := h.Stats()
			results = append(results, fmt.Sprintf("%+v", stats.UDP))
		}
		step(api.KindJoin, 0, "239.1.1.2:0")
		step(api.KindJoin, 1, "[ff05::7]:0")
		step(api.KindLeave, 0, "239.1.1.2:0")
		step(api.KindConnect, 5, "10.0.0.2:9")
		bypassed = reads.n
	})
	return results, bypassed
}

func TestCoresPassMulticastOnlyToMembers(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		group := netip.MustParseAddr("239.1.2.3")
		c.frames.to = hal.MAC{1, 0, 0x5e, 1, 2, 3}
		if c.hostAddr.Addr().Is6() {
			group = netip.MustParseAddr("ff05::1234")
			c.frames.to = hal.MAC{0x33, 0x33, 0, 0, 0x12, 0x34}
		}
		var sockets []api.Socket
		for k := range testCores {
			sockets = append(sockets, c.bound(k))
		}
		check := func(members ...int) {
			t.Helper()
			for q := range d.Info().Queues {
				before, want := passedBy(c.h), len(members)
				if slices.Contains(members, q%testCores) {
					want--
				}
				d.moveTo(q)
				c.send(c.datagramFrame(group))
				for k, s := range sockets {
					if got := c.received(s); (len(got) == 1) != slices.Contains(members, k) {
						t.Errorf("members %v, queue %d: core %d gets %v", members, q, k, got)
					}
				}
				if passed := int(passedBy(c.h) - before); passed != want {
					t.Errorf("members %v, queue %d: %d copies, want %d", members, q, passed, want)
				}
			}
		}
		change := func(kind api.Kind, core int) {
			c.do(api.Request{Kind: kind, Sock: sockets[core], Addr: netip.AddrPortFrom(group, 0)})
		}
		check()
		change(api.KindJoin, 2)
		check(2)
		change(api.KindJoin, 0)
		check(0, 2)
		change(api.KindLeave, 2)
		check(0)
	})
}
