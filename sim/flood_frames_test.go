package sim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack"
)

const (
	openPort       = 7 // has a TCP listener and a UDP socket
	closedPort     = 9
	floodNeighbors = 256 // the flooded host's Limits.Neighbors
	pingSize       = 1000
)

// A floodKind is one kind of packet in a flood.
type floodKind struct {
	name  string
	frame func(*flood) []byte

	// The memory that such packets can make a host hold, in all and on each core, by the table in
	// docs/reference/limits.md.
	memory, coreMemory int
}

var floodKinds = []floodKind{
	{name: "SYNs", frame: (*flood).syn, coreMemory: 4096 << 10},
	{name: "stray segments", frame: (*flood).straySegment},
	{name: "pings", frame: (*flood).ping},
	{name: "ARP requests", frame: (*flood).arpRequest, coreMemory: (floodNeighbors + 512) * (2 << 10)},
	{name: "fragments", frame: (*flood).fragment, memory: 8 << 20},
	{name: "tiny datagrams", frame: (*flood).tinyDatagram, memory: 512 << 10},
}

// The addresses from which a flood comes.
const (
	fromAttacker      = "from one address"
	fromBehindGateway = "from forged addresses behind the gateway"
	fromLink          = "from forged addresses on the link"
)

var floodSources = [...]string{fromBehindGateway, fromAttacker, fromLink}

// A flood makes random frames, and sends them from one port to another.
type flood struct {
	rng      *rand.Rand
	from, to *port
	kinds    []floodKind
	source   string
}

// newFlood chooses a subset of the kinds of packets.
func newFlood(rng *rand.Rand, source string, from, to *port) *flood {
	f := &flood{rng: rng, from: from, to: to, source: source}
	for _, i := range rng.Perm(len(floodKinds))[:1+rng.IntN(len(floodKinds))] {
		f.kinds = append(f.kinds, floodKinds[i])
	}
	return f
}

func (f *flood) String() string {
	var names []string
	for _, k := range f.kinds {
		names = append(names, k.name)
	}
	return fmt.Sprintf("%q %s", names, f.source)
}

// memoryBound returns the most memory that the flooded host may hold, in bytes.
func (f *flood) memoryBound(tcp string, cores int) int {
	const idleCore, replies = 1 << 20, 1 << 20
	bound := cores*idleCore + replies
	for _, k := range f.kinds {
		bound += k.memory + cores*k.coreMemory
		if k.name == "SYNs" && tcp == stack.TCPGVisor {
			bound += 2 * cores * k.coreMemory // its handshakes are three times as large
		}
	}
	return bound
}

// longestReply returns an upper bound for the length of a frame that the flooded host sends.
func (f *flood) longestReply() int {
	if slices.ContainsFunc(f.kinds, func(k floodKind) bool { return k.name == "pings" }) {
		return pingSize + 42
	}
	return 166 // the honest client's echo
}

// send sends n frames. Only the event loop may call it.
func (f *flood) send(n int) {
	for range n {
		data := f.kinds[f.rng.IntN(len(f.kinds))].frame(f)
		f.from.send([]hal.Frame{hal.NewFrame(data, 0, len(data), 0)})
	}
}

func (f *flood) sourceAddr() netip.Addr {
	switch f.source {
	case fromBehindGateway:
		return netip.AddrFrom4([4]byte{198, 18, byte(f.rng.Uint32()), byte(f.rng.Uint32())})
	case fromLink:
		return f.forgedNeighbor()
	}
	return f.from.addrs[0].Addr()
}

// forgedNeighbor returns an address on the link that belongs to no host.
func (f *flood) forgedNeighbor() netip.Addr {
	a := f.to.addrs[0].Addr().As4()
	a[2], a[3] = byte(1+f.rng.IntN(250)), byte(f.rng.Uint32())
	return netip.AddrFrom4(a)
}

func (f *flood) anyPort() uint16 { return []uint16{openPort, closedPort}[f.rng.IntN(2)] }

func (f *flood) syn() []byte { return f.segment(0x02) }

func (f *flood) straySegment() []byte {
	const ack, fin, rst, syn = 0x10, 0x01, 0x04, 0x02
	return f.segment([]byte{ack, ack | fin, fin, rst, syn | ack}[f.rng.IntN(5)])
}

func (f *flood) segment(flags byte) []byte {
	tcp := make([]byte, 20)
	binary.BigEndian.PutUint16(tcp, uint16(1024+f.rng.IntN(60000)))
	binary.BigEndian.PutUint16(tcp[2:], f.anyPort())
	binary.BigEndian.PutUint64(tcp[4:], f.rng.Uint64()) // the sequence and acknowledgement numbers
	tcp[12] = 5 << 4
	tcp[13] = flags
	binary.BigEndian.PutUint16(tcp[14:], 64000)
	return f.ipv4(6, 0, tcp)
}

func (f *flood) ping() []byte {
	icmp := make([]byte, 8+f.rng.IntN(pingSize))
	icmp[0] = 8
	putChecksum(icmp[2:], icmp)
	return f.ipv4(1, 0, icmp)
}

// fragment returns a fragment of a datagram whose first and last fragments are never sent.
func (f *flood) fragment() []byte {
	const moreFragments = 0x2000
	return f.ipv4(17, moreFragments|uint16(1+f.rng.IntN(4000)), make([]byte, 8*(1+f.rng.IntN(150))))
}

func (f *flood) tinyDatagram() []byte {
	udp := make([]byte, 8+f.rng.IntN(2)) // it has no checksum
	binary.BigEndian.PutUint16(udp, uint16(1024+f.rng.IntN(60000)))
	binary.BigEndian.PutUint16(udp[2:], f.anyPort())
	binary.BigEndian.PutUint16(udp[4:], uint16(len(udp)))
	return f.ipv4(17, 0, udp)
}

func (f *flood) arpRequest() []byte {
	sender := f.forgedNeighbor().AsSlice()
	mac := append([]byte{2, 0xff}, sender...)
	return slices.Concat(hal.Broadcast[:], f.from.mac[:], []byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1},
		mac, sender, make([]byte, 6), f.to.addrs[0].Addr().AsSlice())
}

// ipv4 returns the frame of an IP packet. It fills in the checksum of a TCP segment.
func (f *flood) ipv4(protocol byte, fragment uint16, payload []byte) []byte {
	ip := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, protocol, 0, 0}, f.sourceAddr().AsSlice(), f.to.addrs[0].Addr().AsSlice())
	binary.BigEndian.PutUint16(ip[2:], uint16(len(ip)+len(payload)))
	binary.BigEndian.PutUint16(ip[4:], uint16(f.rng.Uint32()))
	binary.BigEndian.PutUint16(ip[6:], fragment)
	putChecksum(ip[10:], ip)
	if protocol == 6 {
		putChecksum(payload[16:], slices.Concat(ip[12:], []byte{0, protocol, 0, byte(len(payload))}, payload))
	}
	return slices.Concat(f.to.mac[:], f.from.mac[:], []byte{8, 0}, ip, payload)
}

func putChecksum(field, data []byte) {
	var sum offload.Sum
	sum.Add(data)
	binary.BigEndian.PutUint16(field, ^sum.Fold())
}
