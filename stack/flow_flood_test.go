package stack

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// RFC 4987: each client connects during a flood of SYNs from forged addresses, and the flood takes bounded memory. A quarter of
// the flood arrives between each client's SYN and its ACK.
func TestClientsConnectDuringSYNFlood(t *testing.T) {
	for name, network := range map[string]byte{"on-link": onLinkNetwork, "behind a gateway": 100} {
		t.Run(name, func(t *testing.T) {
			t.Run("one core", func(t *testing.T) { newFloodedHost(newWorld(t, 1), 1).connectDuringFlood(network, func(int) {}) })
			forEachQueueCount(t, func(t *testing.T, w *world, d *movingDevice) {
				newFloodedHost(w, testCores).connectDuringFlood(network, func(q int) { d.moveTo(q) })
			})
		})
	}
}

// onLinkNetwork is the first byte of the addresses on the link of a flooded host.
const onLinkNetwork = 10

// connectDuringFlood calls moveTo to spread the flood over the queues, and to make a client's ACK arrive in another queue than
// its SYN.
func (c *testPeer) connectDuringFlood(network byte, moveTo func(queue int)) {
	const clients = 4
	syns, before := testenv.Size(2000, 2000, 1_000_000), liveHeap()
	for i := range clients {
		c.nextPort()
		c.peerAddr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{network, 0, 1, byte(i)}), c.peerAddr.Port())
		moveTo(i)
		c.flood(network, syns/clients/10)
		if network == onLinkNetwork { // a new neighbor first asks for the host's MAC address
			c.send(ether(hal.Broadcast, c.mac, 0x0806, arpPacket(1, c.mac, c.peerAddr.Addr(), hal.MAC{}, c.hostAddr.Addr())))
			c.settle()
		}
		if c.say(syn, ""); c.last().flags != syn|ack {
			c.t.Fatalf("client %d gets %+v for its SYN", i, c.segments)
		}
		for queue := range testCores {
			moveTo(queue)
			c.flood(network, syns/clients/testCores)
		}
		if len(c.h.all) > 1 {
			forgetHints(c.h) // as a longer flood would
		}
		moveTo(i + 1)
		c.say(ack, "question")
		c.accept()
		c.mustRead("question")
		c.write(10)
		c.delivers(10)
	}
	after := liveHeap()
	c.t.Logf("the heap grows from %d to %d KiB", before>>10, after>>10)
	if most := testenv.Size(8, 8, 32) << 20; after-before > most {
		c.t.Errorf("the heap has grown by %d bytes, want at most %d", after-before, most)
	}
}

// newFloodedHost returns the peer of a listener on a large link. Only that peer and the gateway answer ARP requests.
func newFloodedHost(w *world, cores int) *testPeer {
	c := &testPeer{world: w, mac: hal.MAC{2, 0, 0, 0, 0, 0x77}, window: 1 << 15, acks: true, timestamps: true}
	c.hostAddr, c.peerAddr = netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:9000")
	gateway := *c
	routes := []Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: gateway.peerAddr.Addr()}}
	c.open(Config{Cores: cores, NoAddressCheck: true, Routes: routes}, Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/8")}})
	c.frames = newFrames(1, w.mac())
	c.frames.noFaults = true
	c.stations = append(c.stations, func(f []byte) {
		if binary.BigEndian.Uint16(f[12:]) != 0x0806 || netip.AddrFrom4([4]byte(f[38:])) == c.peerAddr.Addr() {
			c.receive(f)
		} else if netip.AddrFrom4([4]byte(f[38:])) == gateway.peerAddr.Addr() {
			gateway.receive(f)
		}
	})
	c.listen()
	c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: testenv.Size(16, 16, 1<<16-1)})
	return c
}

// flood sends n SYNs from random addresses of a network, 250,000 a second.
func (c *testPeer) flood(network byte, n int) {
	forged := *c
	for i := range n {
		r := c.rng.Uint64()
		forged.peerAddr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{network, 1 + byte(r)%254, byte(r >> 8), byte(r >> 16)}), uint16(r>>24)|1)
		forged.seq = uint32(r >> 32)
		forged.sendSegment(syn, nil)
		if c.now = c.now.Add(4 * time.Microsecond); i%32 == 31 {
			c.settle()
		}
	}
	c.settle()
}
