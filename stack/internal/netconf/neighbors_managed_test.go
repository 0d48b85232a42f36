package netconf_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// manyNeighbors are neighbors on the cable of a world. They request the host's link
// address, and reply to requests for their own.
type manyNeighbors struct {
	w         *world
	v6        bool
	silent    bool
	reply     func(frame []byte)         // sends the response to a request
	asked     map[netip.Addr][]time.Time // when the host has asked all hosts for each address
	macs      map[netip.Addr]hal.MAC
	requests  int                    // of the host, for link addresses
	datagrams map[netip.Addr]hal.MAC // of the host: the link addresses they went to
	segments  map[netip.Addr]bool    // the destinations of the host's TCP segments
}

func (w *world) addNeighbors(v6 bool, size int) *manyNeighbors {
	c := &manyNeighbors{w: w, v6: v6, macs: map[netip.Addr]hal.MAC{}, datagrams: map[netip.Addr]hal.MAC{}, segments: map[netip.Addr]bool{}}
	c.reply = w.send
	c.asked = map[netip.Addr][]time.Time{}
	a := netip.MustParseAddr("10.0.1.0")
	if v6 {
		a = netip.MustParseAddr("fd77::1:0")
	}
	for i := range size {
		c.macs[a] = hal.MAC{2, 0, 0, 1, byte(i >> 8), byte(i)}
		a = a.Next()
	}
	w.stations = append(w.stations, c.frame)
	return c
}

func (c *manyNeighbors) frame(p []byte) {
	ethertype := int(p[12])<<8 | int(p[13])
	switch {
	case ethertype == 0x0806 && p[21] == 1 && [4]byte(p[38:42]) != [4]byte(p[28:32]):
		a := netip.AddrFrom4([4]byte(p[38:42]))
		c.countRequest(a, hal.MAC(p))
		if !c.silent && c.macs[a] != (hal.MAC{}) {
			c.reply(stacktest.Ether(c.w.mac(), c.macs[a], 0x0806, stacktest.ARP(2, c.macs[a], a, c.w.mac(), stacktest.Host4)))
		}
	case ethertype == 0x86dd && p[20] == 58 && p[54] == 135:
		a := netip.AddrFrom16([16]byte(p[62:78]))
		if a != stacktest.Host6 {
			c.countRequest(a, hal.MAC(p))
		}
		if mac, ok := c.macs[a]; ok && !c.silent {
			body := append(append([]byte{136, 0, 0, 0, 0x60, 0, 0, 0}, a.AsSlice()...), 2, 1)
			c.reply(stacktest.Ether(c.w.mac(), mac, 0x86dd, stacktest.ICMP6(a, stacktest.Host6, append(body, mac[:]...))))
		}
	case ethertype == 0x0800 && p[23] == 6:
		c.segments[netip.AddrFrom4([4]byte(p[30:34]))] = true
	case ethertype == 0x86dd && p[20] == 6:
		c.segments[netip.AddrFrom16([16]byte(p[38:54]))] = true
	case ethertype == 0x0800 && p[23] == 17:
		c.datagrams[netip.AddrFrom4([4]byte(p[30:34]))] = hal.MAC(p[:6])
	case ethertype == 0x86dd && p[20] == 17:
		c.datagrams[netip.AddrFrom16([16]byte(p[38:54]))] = hal.MAC(p[:6])
	}
}

func (c *manyNeighbors) countRequest(a netip.Addr, to hal.MAC) {
	c.requests++
	if to.IsMulticast() {
		c.asked[a] = append(c.asked[a], c.w.now)
	}
}

// request sends a neighbor's request for the host's link address.
func (c *manyNeighbors) request(a netip.Addr) {
	mac := c.macs[a]
	if !c.v6 {
		c.w.send(stacktest.Ether(hal.Broadcast, mac, 0x0806, stacktest.ARP(1, mac, a, hal.MAC{}, stacktest.Host4)))
		return
	}
	body := append(append([]byte{135, 0, 0, 0, 0, 0, 0, 0}, stacktest.Host6.AsSlice()...), 1, 1)
	c.w.send(stacktest.Ether(c.w.mac(), mac, 0x86dd, stacktest.ICMP6(a, stacktest.Host6, append(body, mac[:]...))))
}

// Peers cannot grow the table beyond Limits.Neighbors and the 512 entries of gVisor.
func TestNeighborsAreLimited(t *testing.T) {
	const limit = 10
	w := newWorld(t, 1)
	c := w.addNeighbors(false, 600)
	h := w.open(stack.Config{Limits: stack.Limits{Neighbors: limit}}, stack.Interface{Addrs: []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 16)}})
	w.until("the host is ready", time.Minute, w.isReady)
	for a := range c.macs {
		c.request(a)
		w.settle()
	}
	if n := len(h.Stats().Interfaces[0].Neighbors); n != 512+limit {
		t.Errorf("the table has %d entries, want %d", n, 512+limit)
	}
}

// TestManyNeighbors: the host has 1,200 neighbors in its table. It sends to all of them at
// once, without a request for a link address.
func TestManyNeighbors(t *testing.T) {
	testenv.FullOnly(t, "a thousand neighbors")
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(map[bool]string{false: "IPv4", true: "IPv6"}[v6], func(t *testing.T) {
			w := newWorld(t, 1)
			c := w.addNeighbors(v6, 1200)
			h := w.open(stack.Config{}, stack.Interface{Addrs: []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 16), netip.PrefixFrom(stacktest.Host6, 64)}})
			w.until("the host is ready", time.Minute, w.isReady)
			for a := range c.macs {
				c.request(a)
				w.settle()
			}
			s := socketOf(t, h, api.UDP)
			sendToAll := func() {
				t.Helper()
				clear(c.datagrams)
				c.requests = 0
				for a := range c.macs {
					ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Addr: netip.AddrPortFrom(a, 7), Bufs: [][]byte{{1}}})
					w.deliver() // a write would wait if the device were full
				}
				w.settle()
				for a, mac := range c.macs {
					if c.datagrams[a] != mac {
						t.Fatalf("%v is at %v, and was sent to at %v; %d are reached", a, mac, c.datagrams[a], len(c.datagrams))
					}
				}
				if c.requests > 0 {
					t.Errorf("%d questions for link addresses that are known", c.requests)
				}
			}
			sendToAll()
			w.pass(5 * time.Minute)
			sendToAll()

			for a := range c.macs { // all get another link address and announce it
				c.macs[a] = hal.MAC{2, 0, 0, 2, c.macs[a][4], c.macs[a][5]}
				c.request(a)
				w.settle()
			}
			sendToAll()

			c.silent = true
			w.pass(5 * time.Minute)
			if n := len(h.Stats().Interfaces[0].Neighbors); n > 512 {
				t.Errorf("%d neighbors are known that are gone", n)
			}
		})
	}
}
