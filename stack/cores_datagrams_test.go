package stack

import (
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Each core has a socket at the wildcard. A more specific socket gets its datagrams wherever they arrive, until it is closed.
func TestCoresDeliverToTheBestSocket(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		host := c.hostAddr.Addr()
		var wildcards []api.Socket
		for k := range testCores {
			wildcards = append(wildcards, c.bound(k))
		}
		atAddress := func(core int) api.Socket {
			s := socketOn(t, c.h.all[core], api.UDP)
			c.do(api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(true)})
			c.do(api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(host, 80)})
			return s
		}
		connect := func(s api.Socket) api.Socket {
			c.do(api.Request{Kind: api.KindConnect, Sock: s, Addr: c.peerAddr})
			return s
		}
		// mustReach sends datagrams to each queue. A nil socket stands for the wildcard socket of the arrival core.
		mustReach := func(what string, s api.Socket) {
			t.Helper()
			for q := range d.Info().Queues {
				d.moveTo(q)
				want := s
				if s == nil {
					want = wildcards[q]
				}
				// The first datagram finds a waiting read at the arrival core, and the second one may find none.
				waiting := submit(c.h, api.Request{Kind: api.KindRead, Sock: wildcards[q], Bufs: [][]byte{make([]byte, 10)}})
				c.settle()
				c.send(c.datagramFrame(host))
				c.settle()
				c.h.Cancel(waiting.ticket, syscall.ECANCELED)
				c.send(c.datagramFrame(host))
				got := c.received(want)
				if r := <-waiting.done; r.Err == nil && s == nil {
					got = append(got, r.N)
				}
				if !slices.Equal(got, []int{2, 2}) {
					t.Fatalf("of two datagrams at queue %d %s gets %v", q, what, got)
				}
			}
		}
		closeIt := func(s api.Socket) { c.do(api.Request{Kind: api.KindClose, Sock: s}) }

		first := connect(c.bound(1))
		mustReach("the connected socket", first)
		c.nextPort()
		mustReach("for another peer, the wildcard socket", nil)
		bound := atAddress(2)
		mustReach("the socket at the address", bound)
		mustReach("the socket that has changed its peer", connect(first))
		closeIt(first)
		second := connect(atAddress(3))
		mustReach("the connected socket at the address", second)
		closeIt(second)
		mustReach("after the connected socket, the socket at the address", bound)
		closeIt(bound)
		mustReach("after all others, the wildcard socket", nil)
		if n := len(*private[map[uint64]stack.TransportEndpointID](c.h.own.steer, "group.datagrams.ids")); n != len(wildcards) {
			t.Errorf("the table has %d sockets", n)
		}
	})
}
