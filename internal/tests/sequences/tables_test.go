package sequences

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// tableLimits are so small that a few hundred packets cross them.
var tableLimits = stack.Limits{Conns: 48, TimeWait: 16, Memory: 512 * KiB, Neighbors: 16, Backlog: 256 * KiB}

// Groups of modes.
const (
	plain        = "ringtail gvisor cores "
	accepting    = "intercept gateway "
	waiting      = "waiting waiting-gateway "
	intercepting = accepting + waiting + "refusing local-ports "
)

// A table is something that peers can fill, with a flood that overfills it.
type table struct {
	name  string
	modes string
	send  func(w *world, f *family, i int)
	calls int // of send
	// wasFull looks for the host's report of the limit. It is nil if there is none, as for a cache.
	wasFull func(*world) bool
	keeps   int // the bytes that stay: caches, the buckets of maps, and the runtime's spare goroutines
}

// tables follows docs/reference/limits.md and the comment of package gateway.
var tables = []table{
	{"sizes", plain + intercepting + "tunnel forward", (*world).sendLargest, 1, nil, 0},
	{"fragments", "ringtail tunnel gateway", floodFragments, 9700, warns("limit of reassembly"), 2 * MiB},
	{"half-open", plain + "local-ports", floodShortBacklog, 200, evictsHalfOpen, 0},
	{"accept-queue", plain + "local-ports", floodUnaccepted, 100, warns("accept queue"), 0},
	{"connections", plain + accepting + "local-ports", floodIdleConnections, 100, warns("connections were refused"), 0},
	{"time-wait", plain + accepting + "local-ports", floodClosedConnections, 2000, endsTimeWaits, 0},
	{"memory", plain + accepting + "local-ports", floodConnections, 60, warns("TCP buffers were reduced"), 0},
	{"gaps", plain + "intercept", floodSegments, 2000, nil, 0},
	{"requests", waiting, floodRequests, 1100, warns("intercepted"), 3 * MiB},
	{"refusals", "refusing", floodRequests, 1100, nil, 0},
	{"held-datagrams", waiting, floodOneConversation, 200, warns("limit of pending requests"), 0},
	{"sessions", accepting, floodSessions, 100, warns("conversations were closed"), 0},
	{"unread-datagrams", plain + accepting + "local-ports", floodUnread, 1000, warns("datagrams were dropped"), 0},
	{"dns-clients", "local-ports", floodClients, 33_000, nil, 5 * MiB},
	{"dns-queries", "waiting-gateway", floodDNS, 4300, warns("limit of pending queries"), 3 * MiB},
	{"dhcp-leases", "gateway", floodDHCP, 4200, warns("limit of leases"), 1 * MiB},
	{"ping-errors", plain, floodPingErrors, 300, warns("ICMP errors were dropped"), 0},
	{"path-mtus", "ringtail intercept", floodPathMTUs, 5000, nil, 0},
	{"neighbors", "ringtail cores gateway", floodNeighbors, 600, nil, 3 * MiB}, // each core has a cache
	{"next-hops", "ringtail gateway", floodSilentNeighbors, 2200, warns("limit of unresolved next hops"), 1 * MiB},
	{"one-next-hop", "ringtail", floodUnresolved, 2700, warns("queue for an unresolved next hop"), 0},
	{"queries", "ringtail", floodQueries, 100, nil, 0},
	{"advertisements", "dhcp", floodAdvertisements, 200, warns("router advertisements were ignored"), 0},
	{"replies", "ringtail gvisor", floodStalledReplies, 3000, warns("share of a full device"), 1 * MiB},
	{"unsent-refusals", "refusing", floodStalledReplies, 3000, nil, 1 * MiB},
	{"forwarded", "forward", floodBothVersions, 3000, warns("transmit backlog"), 1 * MiB},
}

func warns(text string) func(*world) bool {
	return func(w *world) bool { return strings.Contains(w.log.String(), text) }
}

func evictsHalfOpen(w *world) bool {
	s := w.host.Counters().TCP
	return s.HalfOpenEvicted+s.CookiesSent > 0
}

func endsTimeWaits(w *world) bool { return w.host.Counters().TCP.ShortTimeWaits > 0 }

func floodShortBacklog(w *world, f *family, i int) {
	w.send(w.forged(f, i, tcp, segment{from: peerPort, to: unreadPort, flags: syn}.bytes()))
}

func floodUnaccepted(w *world, f *family, i int)      { w.connect(f, i, unreadPort) }
func floodIdleConnections(w *world, f *family, i int) { w.connect(f, i, echoPort) }

// floodSessions sends a datagram and a ping, each from a new socket.
func floodSessions(w *world, f *family, i int) {
	w.send(w.forged(f, i, udp, datagram(1+i, echoPort, zeros(100))))
	w.send(w.forged(f, i, f.icmp, icmp(f.echoRequest, 0, u16(1+i), u16(1))))
}

func floodRequests(w *world, f *family, i int) {
	floodSessions(w, f, i)
	floodSYNs(w, f, i)
}

func floodOneConversation(w *world, f *family, _ int) { w.send(largeDatagram(w, f, 0, 1200)) }

// floodUnread fills the buffers of a few sockets, and so the host's share for all of them.
func floodUnread(w *world, f *family, i int) {
	w.send(w.forged(f, i%4, udp, datagram(peerPort, unreadPort, zeros(1200))))
}

// floodClients sends to a local port from ever new addresses and ports.
func floodClients(w *world, f *family, i int) {
	w.send(w.forged(f, i, udp, datagram(1+i, echoPort, nil)))
}

// floodDNS sends queries to the host from five guests, of which one exceeds its share.
func floodDNS(w *world, f *family, i int) {
	const a, internet = 1, 1
	q := join(u16(i), u16(0x100), u16(1), zeros(6), []byte{1, 'a', 0}, u16(a), u16(internet))
	guest := nth(f.router, max(0, i-300)/800)
	w.send(packet{src: guest, dst: w.addrs[f], ttl: 64, proto: udp, body: datagram(peerPort, dnsPort, q)})
}

// floodPingErrors reports unreachable destinations to an ICMP socket that nobody reads.
func floodPingErrors(w *world, f *family, i int) {
	const id = pingID + 1
	if i == 0 {
		c := must(w.program.net.ListenPacket(f.pings, fmt.Sprint(":", id))).(*api.PacketConn)
		must(0, c.SetOption(api.EchoErrors(true)))
		time.AfterFunc(time.Minute, func() { c.Close() })
	}
	quote := packet{src: w.addrs[f], dst: f.remote, ttl: 64, proto: f.icmp, body: icmp(f.echoRequest, 0, u16(id), u16(i))}
	w.send(w.forged(f, i, f.icmp, icmp(f.unreachable, 0, u32(0), quote.bytes())))
}

// floodSilentNeighbors pings the host from neighbors that never tell their MAC addresses.
func floodSilentNeighbors(w *world, f *family, i int) {
	w.isSilent = true
	w.send(packet{src: nth(f.router, i), dst: w.addrs[f], ttl: 64, proto: f.icmp, body: icmp(f.echoRequest, 0, zeros(100))})
}

// floodStalledReplies provokes resets on a link that stops receiving after address resolution.
func floodStalledReplies(w *world, f *family, i int) {
	w.links[0].isStalled = i > 50
	w.send(w.forged(f, i, tcp, segment{from: peerPort, to: closedPort, flags: syn}.bytes()))
}

// floodBothVersions is floodFullDevice for a second link whose MTU may be too small for IPv6.
func floodBothVersions(w *world, _ *family, i int) { floodFullDevice(w, families[i%2], i) }
