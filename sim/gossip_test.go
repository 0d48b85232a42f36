package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A program of many hosts, with several goroutines on each, has one identity.
func TestGossipRepeats(t *testing.T) {
	Verify(t, testenv.Size(2, 3, 3), func(w *World) {
		g := newGossip(w, 12)
		time.Sleep(4 * time.Second)
		if g.answered.Load() == 0 || g.exchanged.Load() == 0 {
			w.T.Errorf("%d pings answered, %d states exchanged", g.answered.Load(), g.exchanged.Load())
		}
	})
}

// A router with many ports sends the same in every run, also the packets that its interfaces send
// by themselves.
func TestRouterRepeats(t *testing.T) {
	first := ""
	for range 5 {
		w := New(1)
		var ports []Port
		for i := range 8 {
			ports = append(ports, Port{Net: w.Switch(fmt.Sprint("net", i))})
		}
		w.NewHost("router", HostConfig{Ports: ports, Stack: stack.Config{Forward: true}})
		w.RunFor(10 * time.Second)
		switch id := w.Identity(); {
		case first == "":
			first = id
		case id != first:
			t.Fatalf("identity %s, and then %s", first, id)
		}
		must(w.Close())
	}
}

// A gossip is a failure detector like SWIM and memberlist. Every second or so each host pings one
// to three random others by UDP. One round in ten it also exchanges its state with a random host by
// TCP.
type gossip struct {
	w                           *World
	members                     []*Host
	answered, missed, exchanged atomic.Uint64
}

const (
	gossipPort     = 7946
	gossipRound    = time.Second
	gossipWait     = 200 * time.Millisecond
	gossipState    = 2 << 10 // bytes
	gossipExchange = 10      // one round in this many
)

// newGossip makes the hosts, and starts their goroutines.
func newGossip(w *World, hosts int) *gossip {
	g := &gossip{w: w, members: w.Hosts("member", hosts, HostConfig{})}
	for _, h := range g.members {
		go g.answer(must1(h.Net().ListenPacket("udp", fmt.Sprint(":", gossipPort))))
		go g.serve(must1(h.Net().Listen("tcp", fmt.Sprint(":", gossipPort))))
		go g.ping(h, must1(h.Net().ListenPacket("udp", ":0")))
	}
	return g
}

// answer sends pings back.
func (g *gossip) answer(c net.PacketConn) {
	defer c.Close()
	echotest.ServePackets(c)
}

// serve receives the states of other hosts, and returns its own.
func (g *gossip) serve(ln net.Listener) {
	defer ln.Close()
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			state := make([]byte, gossipState)
			if _, err := io.ReadFull(c, state); err == nil {
				c.Write(state)
			}
		}()
	}
}

// ping runs the rounds of a host.
func (g *gossip) ping(h *Host, c net.PacketConn) {
	defer c.Close()
	rnd := g.w.Rand(h.Name())
	time.Sleep(time.Duration(rnd.Int64N(int64(gossipRound))))
	ticks := time.NewTicker(gossipRound - time.Duration(rnd.Int64N(int64(gossipRound/10))))
	defer ticks.Stop()
	for round := uint64(0); ; round++ {
		for range 1 + rnd.IntN(3) {
			if !g.probe(c, g.other(h, rnd), round) {
				return
			}
		}
		if rnd.IntN(gossipExchange) == 0 {
			g.exchange(h, g.other(h, rnd))
		}
		select {
		case <-ticks.C:
		case <-g.w.T.Context().Done():
			return
		}
	}
}

// other returns a random host other than h.
func (g *gossip) other(h *Host, rnd *rand.Rand) *Host {
	for {
		if o := g.members[rnd.IntN(len(g.members))]; o != h {
			return o
		}
	}
}

// probe pings a host and waits for its answer. It returns false if the socket is closed.
func (g *gossip) probe(c net.PacketConn, to *Host, round uint64) bool {
	var msg [64]byte
	binary.BigEndian.PutUint64(msg[:], round)
	c.SetReadDeadline(time.Now().Add(gossipWait))
	if _, err := c.WriteTo(msg[:], &net.UDPAddr{IP: to.Addr().AsSlice(), Port: gossipPort}); err != nil {
		return false
	}
	if _, _, err := c.ReadFrom(msg[:]); err != nil {
		g.missed.Add(1)
		return !errors.Is(err, net.ErrClosed)
	}
	g.answered.Add(1)
	return true
}

// exchange sends the state of a host to another one, and receives that of the other.
func (g *gossip) exchange(from, to *Host) {
	c, err := from.Net().Dial("tcp", netip.AddrPortFrom(to.Addr(), gossipPort).String())
	if err != nil {
		return
	}
	defer c.Close()
	state := make([]byte, gossipState)
	if _, err := c.Write(state); err != nil {
		return
	}
	if _, err := io.ReadFull(c, state); err == nil {
		g.exchanged.Add(1)
	}
}
