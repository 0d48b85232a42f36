package stack

import (
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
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

// A datagram goes straight to its socket's core, and no other core's IP layer sees it.
func TestCoresPassDatagramsAsFrames(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		host, peer := c.hostAddr.Addr(), c.peerAddr.Addr()
		seenBy := func(core int) uint64 { return c.h.all[core].st.Stats().IP.PacketsReceived.Value() }
		mustReach := func(what string, s api.Socket) {
			t.Helper()
			own := s.(*socket).Core()
			for q := range d.Info().Queues {
				d.moveTo(q)
				passed, seen := passedBy(c.h), seenBy(q)
				sizes := []int{3, 1, 1000, 0, 2}
				for _, size := range sizes {
					c.send(c.frames.packet(peer, host, 17, c.datagram(host, size), 0, false, 0))
				}
				if got := c.received(s); !slices.Equal(got, sizes) {
					t.Errorf("from queue %d, %s on core %d gets %v", q, what, own, got)
				}
				passed, seen = passedBy(c.h)-passed, seenBy(q)-seen
				if q != own && (passed != uint64(len(sizes)) || seen != 0) {
					t.Errorf("from queue %d to %s on core %d: %d passes, and %d packets in the IP layer", q, what, own, passed, seen)
				}
			}
		}
		closeIt := func(s api.Socket) { c.do(api.Request{Kind: api.KindClose, Sock: s}) }
		for _, core := range []int{0, 3, 2} { // a closed socket must not attract the datagrams of the next one
			s := c.bound(core)
			closeIt(c.bound(core))
			mustReach("a bound socket", s)
			c.do(api.Request{Kind: api.KindConnect, Sock: s, Addr: c.peerAddr})
			mustReach("a connected socket", s)
			closeIt(s)
		}
	})
}

// The first core with a socket on the port may have none that matches.
func TestCoresSearchOnFromTheCoreOfAPort(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		host := c.hostAddr.Addr()
		c.do(api.Request{Kind: api.KindConnect, Sock: c.bound(1), Addr: c.peerAddr})
		c.nextPort()
		answers := slices.DeleteFunc(c.answers(c.datagramFrame(host)), func(frame []byte) bool {
			h, _ := offload.Parse(frame)
			return !bridge.IsICMPError(&h)
		})
		if len(answers) != 1 {
			t.Errorf("a datagram of another peer has the errors %x", answers)
		}
		s := c.bound(3)
		c.send(c.datagramFrame(host))
		if got := c.received(s); len(got) != 1 {
			t.Errorf("the unconnected socket gets %v", got)
		}
	})
}

// Under a flood, datagrams wait in the inbox until the program has read the earlier ones. Otherwise
// the core would spend its time on dropping them at a full socket.
func TestPassedDatagramsWaitForTheReader(t *testing.T) {
	h, peer := pair(t, Config{Cores: 2, NoAddressCheck: true}, loopback.Config{})
	e := h.all[1]
	s := socketOn(t, e, api.UDP)
	ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort("[::]:7")})
	client := socketOf(t, peer, api.UDP)
	send := func(n int) {
		for range n {
			ok(t, peer, api.Request{Kind: api.KindWrite, Sock: client, Batch: messages(1, 10, "10.0.0.1:7")})
			h.Turn()
		}
	}
	send(1)
	receive(t, h, s, 1)

	resume := occupy(t, e)
	send(5 * turnFrames)
	testenv.WaitUntil(t, "the datagrams are passed on", func() bool { return h.all[0].steer.Passed() > 5*turnFrames })
	e.RunTurn(loop.ForWork)
	if got := e.datagrams.Received(); got >= 3*turnFrames || !e.loop.Has(loop.UnreadDatagrams) {
		t.Errorf("a turn has received %d datagrams; it waits for the reader: %v", got, e.loop.Has(loop.UnreadDatagrams))
	}
	e.loop.Take(loop.ReceivePassed) // the turn has requested it if the poller is still asleep
	e.receive(false)                // as after a pause
	resume()
	receive(t, h, s, 5*turnFrames)
}

// Timers would otherwise retransmit although the ACKs wait in the inbox.
func TestCatchUpEmptiesTheInbox(t *testing.T) {
	h, peer := pair(t, Config{Cores: 2, NoAddressCheck: true}, loopback.Config{})
	e := h.all[1]
	s := socketOn(t, e, api.UDP)
	ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort("[::]:7")})
	client := socketOf(t, peer, api.UDP)
	send := func(n int) {
		for range n {
			ok(t, peer, api.Request{Kind: api.KindWrite, Sock: client, Batch: messages(1, 10, "10.0.0.1:7")})
			h.Turn()
		}
	}
	send(1)
	receive(t, h, s, 1)

	resume := occupy(t, e)
	defer resume()
	send(5 * turnFrames)
	testenv.WaitUntil(t, "the datagrams are passed on", func() bool { return h.all[0].steer.Passed() > 5*turnFrames })
	e.postponeTimers(1) // as after a pause, with a postponement that is over
	if done := e.catchUp(e.clock.Nanos()); !done || e.datagrams.Received() < 5*turnFrames {
		t.Errorf("the timers may run: %v; %d datagrams are received", done, e.datagrams.Received())
	}
}
