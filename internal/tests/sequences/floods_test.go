package sequences

import (
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

const KiB, MiB = 1 << 10, 1 << 20

// floodLimits are small, so that a flood reaches them soon.
var floodLimits = stack.Limits{Conns: 128, TimeWait: 128, Memory: 1 * MiB, Neighbors: 64, Backlog: 1 * MiB}

// tcpMemory is the worst-case memory of docs/reference/limits.md for floodLimits, on one core.
const tcpMemory = 1*MiB + 128*40*KiB + 2*MiB + 4*MiB

// A flood is one kind of packet that makes the host keep something.
type flood struct {
	name  string
	modes string // those that keep it in a place of their own
	send  func(w *world, f *family, i int)
	fills int // the number of packets that reach the bound
	// bound is in bytes. Where docs/reference/limits.md counts entries, it leaves room for each.
	bound int
}

var floods = []flood{
	{"SYNs", "ringtail gvisor", floodSYNs, 5000, 4096 * 4 * KiB},
	{"connections", "ringtail gvisor cores", floodConnections, 1000, tcpMemory},
	{"closed connections", "ringtail gvisor", floodClosedConnections, 1000, tcpMemory},
	{"segments behind a gap", "ringtail gvisor", floodSegments, 20_000, tcpMemory},
	{"unread datagrams", "ringtail cores", floodDatagrams, 2000, 1 * MiB},
	{"fragments", "ringtail tunnel", floodFragments, 14_000, 2 * 11 * MiB},
	{"unresolved neighbors", "ringtail", floodUnresolved, 6000, 20 * 256 * 2 * KiB},
	{"neighbors", "ringtail", floodNeighbors, 5000, 4096 * KiB},
	{"queries", "ringtail", floodQueries, 1000, 256 * KiB},
	{"fragmented queries", "ringtail", floodFragmentedQueries, 1000, 256 * KiB},
	{"advertisements", "dhcp", floodAdvertisements, 1000, 256 * KiB},
	{"path MTUs", "ringtail", floodPathMTUs, 5000, 4096 * 256},
	{"conversations", "intercept gateway", floodConversations, 1000, 128 * 320 * KiB},
	{"intercepted SYNs", "intercept gateway", floodInterceptedSYNs, 3000, 1024 * 2 * KiB},
	{"DHCP clients", "gateway", floodDHCP, 4200, 4096 * 256},
	{"a full device", "forward", floodFullDevice, 3000, 5 * MiB}, // with the buffers of both devices
}

// TestFloods sends each flood until it has reached its bound, and then for as long again.
func TestFloods(t *testing.T) {
	testenv.FullOnly(t, "long floods")
	if testenv.Race {
		t.Skip("the floods would take minutes under the race detector")
	}
	for _, fl := range floods {
		for name := range strings.FieldsSeq(fl.modes) {
			t.Run(fl.name+"/"+name, func(t *testing.T) {
				inWorld(t, modeNamed(name), newDice(zeros(choicesPerStep)), floodLimits, fl.check)
			})
		}
	}
}

// check compares the heap during the two halves of the flood. Some caches are emptied when they are
// full, so the heap has levelled off if it ever returns to the peak of the first half.
func (fl flood) check(w *world) {
	w.originals = nil
	const samples = 3 // in each half
	var growth []int
	before := w.heap()
	for i := range 2 * samples {
		fl.play(w, i*fl.fills/samples, (i+1)*fl.fills/samples)
		growth = append(growth, (w.heap()-before)/KiB)
	}
	w.t.Log("the heap's growth in KiB:", growth)
	if slices.Max(growth) > fl.bound/KiB {
		w.t.Errorf("the heap exceeds the bound of %d KiB", fl.bound/KiB)
	}
	peak := slices.Max(growth[:samples])
	if noise := 32 + peak/32; slices.Min(growth[samples:]) > peak+noise {
		w.t.Error("the heap does not level off")
	}
}

// play sends the packets with the numbers from first to end-1.
func (fl flood) play(w *world, first, end int) {
	for i := first; i < end; i++ {
		fl.send(w, families[i%2], i/2)
		w.pace(i)
	}
}

// pace follows the ith packet of a flood, and keeps its rate at 100,000 a second.
func (w *world) pace(i int) {
	const burst = 50
	if i%burst == burst-1 {
		w.settle()
		w.sleep(burst * 10 * time.Microsecond)
	}
}

// heap returns the size of the process's live heap, in bytes.
func (w *world) heap() int {
	w.settle()
	w.sent = nil
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// An aim selects the addresses of a flood's packets.
type aim int

const (
	manyToHost aim = iota
	manyToOthers
	oneToOthers
)

// forged returns the ith packet of a flood, whose addresses differ from those of the others.
func (w *world) forged(f *family, i int, proto byte, body []byte) packet {
	p := packet{src: nth(f.remote, i), dst: w.addrs[f], ttl: 64, proto: proto, body: body}
	if w.aim != manyToHost {
		p.dst = nth(f.remote, i+30_000)
	}
	if w.aim == oneToOthers {
		p.src = f.router
	}
	return p
}

// connect opens the ith connection of a flood. It returns the segment that has
// completed the handshake, or false if the host has not responded.
func (w *world) connect(f *family, i, port int) (segment, bool) {
	p := w.forged(f, i, tcp, segment{from: peerPort, to: port, flags: syn, window: 65535}.bytes())
	w.send(p)
	w.settle()
	at := slices.IndexFunc(w.sent, func(q packet) bool {
		return q.src == p.dst && q.dst == p.src && q.is(tcp) && q.flags() == syn|ack
	})
	if at < 0 {
		return segment{}, false
	}
	s := acknowledge(w.sent[at])
	w.send(w.forged(f, i, tcp, s.bytes()))
	w.settle()
	return s, true
}

func floodSYNs(w *world, f *family, i int) {
	w.send(w.forged(f, i, tcp, segment{from: peerPort, to: echoPort, flags: syn}.bytes()))
}

// floodConnections sends data on each connection, and never acknowledges the echo.
func floodConnections(w *world, f *family, i int) {
	if s, ok := w.connect(f, i, echoPort); ok {
		s.size = 1200
		for range 24 {
			w.send(w.forged(f, i, tcp, s.bytes()))
			s.seq += 1200
		}
	}
}

// floodClosedConnections leaves connections in FIN-WAIT-2 and in TIME-WAIT.
func floodClosedConnections(w *world, f *family, i int) {
	if s, ok := w.connect(f, i, briefPort); ok {
		s.ack++ // for the host's FIN
		s.flags |= byte(i%2) * fin
		w.send(w.forged(f, i, tcp, s.bytes()))
	}
}

// floodSegments sends every other byte of one stream.
func floodSegments(w *world, f *family, i int) {
	if i == 0 {
		w.streams[f], _ = w.connect(f, 0, echoPort)
	}
	s := w.streams[f]
	s.seq += uint32(2*i + 1)
	s.size = 1
	w.send(w.forged(f, 0, tcp, s.bytes()))
}

func floodDatagrams(w *world, f *family, i int) {
	w.send(w.forged(f, i, udp, datagram(peerPort, unreadPort, zeros(i%1400))))
}

func floodFragments(w *world, f *family, i int) {
	p := w.forged(f, i, udp, datagram(peerPort, echoPort, zeros(1400)))
	p.id = i
	w.transmit(w.links[0], p.piece(0, 8*(1+i%175), true), nil, hal.Meta{})
}

// floodUnresolved pings from 20 silent neighbors, few enough that the host queues all replies.
func floodUnresolved(w *world, f *family, i int) {
	w.isSilent = true
	w.send(packet{src: nth(f.router, i%10), dst: w.addrs[f], ttl: 64, proto: f.icmp, body: icmp(f.echoRequest, 0, zeros(100))})
}

// floodNeighbors asks for the host's MAC address, and then for a response.
func floodNeighbors(w *world, f *family, i int) {
	from := nth(f.router, i)
	if f == v4 {
		w.links[0].send(ethernet(hal.Broadcast, etherARP, arpMessage(1, peerMAC[:], from, f.host)), hal.Meta{})
	} else {
		body := icmp(neighborSolicit, 0, u32(0), f.host.AsSlice(), ndpOption(sourceMAC, peerMAC[:]))
		w.send(packet{src: from, dst: solicitedNode(f.host), ttl: 255, proto: icmp6, body: body})
	}
	w.send(packet{src: from, dst: f.host, ttl: 64, proto: udp, body: datagram(peerPort, echoPort, nil)})
}

// floodQueries asks about new sources each time, and allows the longest delay for the report.
func floodQueries(w *world, f *family, i int) {
	const sources = 80
	w.send(query(f.group, 0xffff, i*sources, sources))
}

func floodFragmentedQueries(w *world, f *family, i int) {
	const sources = 80
	p := query(f.group, 0xffff, i*sources, sources)
	p.setChecksum()
	w.transmit(w.links[0], p.piece(0, 64, true), nil, hal.Meta{})
	w.transmit(w.links[0], p.piece(64, len(p.body), false), nil, hal.Meta{})
}

// floodAdvertisements announces new routers, prefixes, routes, DNS servers and search domains.
func floodAdvertisements(w *world, _ *family, i int) {
	prefix := netip.AddrFrom16([16]byte{0x20, 1, 0x0d, 0xb8, byte(i >> 8), byte(i), 7: 1})
	w.send(advertisement(nth(linkLocal, i), prefix,
		ndpOption(routeInfo, []byte{48, 0}, u32(9000), prefix.AsSlice()),
		ndpOption(dnsServers, u16(0), u32(9000), prefix.Next().AsSlice()),
		ndpOption(dnsSearch, u16(0), u32(9000), []byte{3, 'a' + byte(i%26), 'a' + byte(i/26%26), 'a' + byte(i/676%26), 0})))
}

// floodPathMTUs reports that a datagram of the program was too big for a new destination.
func floodPathMTUs(w *world, f *family, i int) {
	quote := packet{src: w.addrs[f], dst: nth(f.remote, i), ttl: 64, proto: udp, body: datagram(echoPort, peerPort, zeros(1400))}
	w.send(w.forged(f, 0, f.icmp, icmp(f.tooBig[0], f.tooBig[1], u32(1280), quote.bytes()[:100])))
}

func floodConversations(w *world, f *family, i int) {
	w.send(packet{src: f.router, dst: nth(f.remote, i), ttl: 64, proto: udp, body: datagram(peerPort, echoPort, zeros(100))})
}

func floodInterceptedSYNs(w *world, f *family, i int) {
	s := segment{from: peerPort, to: echoPort, flags: syn}
	w.send(packet{src: f.router, dst: nth(f.remote, i), ttl: 64, proto: tcp, body: s.bytes()})
}

func floodDHCP(w *world, f *family, i int) {
	mac := join(peerMAC[:2], u16(f.etherType), u16(i))
	none := netip.IPv4Unspecified()
	w.send(packet{src: none, dst: broadcast, ttl: 64, proto: udp, body: dhcpMessage(1, discover, u32(1), mac, none)})
}

// floodFullDevice sends packets to a link that stops receiving after address resolution.
func floodFullDevice(w *world, f *family, i int) {
	w.links[1].isStalled = i > 50
	w.send(packet{src: nth(f.remote, i), dst: f.behind, ttl: 64, proto: udp, body: datagram(peerPort, echoPort, zeros(1200))})
}
