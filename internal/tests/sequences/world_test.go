package sequences

import (
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A world is a host with its program, and the network around the host.
type world struct {
	t       *testing.T
	mode    mode
	host    *stack.Host
	addrs   map[*family]netip.Addr // the host's
	program program
	links   []*link
	log     journal

	isDynamic bool // the host gets its addresses by DHCP and SLAAC
	isLeasing bool // a correct DHCP server responds
	isSilent  bool // the neighbors do not respond

	intercepts    bool // the program serves in the name of other hosts
	aim           aim
	mostFragments int // of one packet that transmitAll has sent

	lastID    uint16              // the IP ID of the last odd packet
	streams   map[*family]segment // the connections of a flood
	sent      []packet            // the host's last packets
	originals originals           // nil unless the host is a router
}

// A journal keeps the log of a host.
type journal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(b)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

// inWorld opens a host, calls f, and checks that the host still serves.
func inWorld(t *testing.T, m mode, d *dice, limits stack.Limits, f func(*world)) {
	run := func(t *testing.T) {
		w := &world{t: t, mode: m, addrs: map[*family]netip.Addr{}, streams: map[*family]segment{}, program: program{t: t}}
		t.Cleanup(w.program.running.Wait)
		w.open(d, limits)
		w.settle()
		f(w)
		w.checkService()
		w.checkRefusals()
	}
	if m.inRealTime {
		run(t)
	} else {
		synctest.Test(t, run)
	}
}

// must is for the calls that build a world, and that fail only if the test is wrong.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// start starts the program when the host has its addresses.
func (w *world) start(n *api.Net) {
	w.isLeasing = true
	w.eventually("the host has its addresses", w.configure)
	w.isLeasing = false
	w.sleep(3 * time.Second) // for the detection of duplicate addresses
	w.program.start(n)
}

// configure advertises a prefix to a dynamic host, and looks up the host's addresses. It reports
// whether the host has an address of each family.
func (w *world) configure() bool {
	if w.isDynamic {
		w.send(advertisement(linkLocal, prefixes6[0]))
	}
	w.settle()
	clear(w.addrs)
	for _, a := range slices.Backward(w.host.Counters().Interfaces[0].Addrs) {
		if a := a.Addr(); a.IsGlobalUnicast() && (w.isDynamic || a == familyOf(a).host) {
			w.addrs[familyOf(a)] = a
		}
	}
	return len(w.addrs) == len(families)
}

// eventually calls cond until it returns true, for half an hour of virtual time. The pauses are
// short, because the neighbors do not respond meanwhile.
func (w *world) eventually(what string, cond func() bool) {
	if w.mode.inRealTime {
		testenv.WaitUntil(w.t, what, cond)
		return
	}
	for start := time.Now(); !cond(); time.Sleep(time.Second / 2) {
		if time.Since(start) > 30*time.Minute {
			w.t.Fatal("it never happens that", what)
		}
	}
}

// sleep lets virtual time pass.
func (w *world) sleep(d time.Duration) {
	if !w.mode.inRealTime {
		time.Sleep(d)
	}
}

// settle receives the host's frames until the host has no work left. In real time, some work may
// remain.
func (w *world) settle() {
	for range 10_000 {
		if w.mode.inRealTime {
			w.host.Turn()
			runtime.Gosched()
		} else {
			synctest.Wait()
		}
		isQuiet := true
		for _, l := range w.links {
			for frame := l.receive(); frame != nil; frame = l.receive() {
				isQuiet = false
				w.receive(l, frame)
			}
		}
		if isQuiet {
			return
		}
	}
	w.t.Fatal("the host never stops sending")
}

// receive checks and records a frame of the host, and responds as its neighbors would.
func (w *world) receive(l *link, frame []byte) {
	if be.Uint16(frame[12:]) == etherARP {
		if !w.isSilent {
			answerARP(l, frame[hal.EthernetHeaderLen:])
		}
		return
	}
	p := parse(frame[hal.EthernetHeaderLen:])
	if !p.src.IsValid() {
		w.t.Fatalf("the host has sent a frame that is neither ARP nor IP: %x", frame)
	}
	if w.originals != nil && isForwarded(p) && (p.ttl == 0 || !w.originals.include(p)) {
		w.t.Errorf("the host has forwarded a changed or expired packet: %.200x", frame)
	}
	w.sent = append(w.sent[max(0, len(w.sent)-63):], p)
	switch {
	case isSolicitation(p) && !p.src.IsUnspecified() && !w.isSilent:
		reply := neighborReply(p)
		reply.setChecksum()
		w.transmit(l, reply, nil, hal.Meta{})
	case isDHCPRequest(p) && w.isLeasing:
		w.send(dhcpReply(p, dhcpResponseTo(p), v4.host, 300, nil))
	}
}

var routerAddrs = addrs("10.0.0.2", "10.1.0.2", "fd00::2", "fd01::2")

// isForwarded reports whether a packet of a router has another host's source address.
func isForwarded(p packet) bool {
	return p.src.IsGlobalUnicast() && !slices.Contains(routerAddrs, p.src)
}

// recent returns one of the host's last packets that match, and prefers the newer packets.
func (w *world) recent(d *dice, matches func(packet) bool) (found packet, ok bool) {
	for _, p := range slices.Backward(w.sent) {
		if matches(p) {
			found, ok = p, true
			if !d.oneIn(3) {
				break
			}
		}
	}
	return found, ok
}

// checkService requires that a new neighbor gets responses to a ping, a datagram and a SYN. The
// neighbor may have to try again, while full tables and bad leases expire.
func (w *world) checkService() {
	w.isSilent, w.isLeasing = false, true
	for _, f := range families {
		w.eventually("the host answers "+f.client.String(), func() bool {
			return w.configure() && w.answersPing(w.addrs[f]) && w.echoes(w.addrs[f])
		})
		if w.intercepts {
			w.eventually("the host answers in the name of "+f.remote.String(), func() bool { return w.echoes(f.remote) })
		}
	}
}

func (w *world) answersPing(to netip.Addr) bool {
	f := familyOf(to)
	return w.answers(to, f.icmp, icmp(f.echoRequest, 0, u32(1)), func(p packet) bool { return p.body[0] == f.echoReply })
}

// echoes reports whether the echo service at an address responds to a datagram and to a SYN.
func (w *world) echoes(to netip.Addr) bool {
	return w.answers(to, udp, datagram(peerPort, echoPort, zeros(9)), func(p packet) bool { return len(p.payload()) == 9 }) &&
		w.answers(to, tcp, segment{from: peerPort, to: echoPort, flags: syn}.bytes(), func(p packet) bool { return p.flags() == syn|ack })
}

// checkRefusals requires that no packet of the host was dropped for its length or its format.
func (w *world) checkRefusals() {
	for _, i := range w.host.Counters().Interfaces {
		for _, reason := range []string{"tx-runt", "tx-too-long", "tx-offload", "tx-bad-meta", "tx-chained", "tx-rejected", "tx-malformed"} {
			if n := i.Drops[reason]; n > 0 {
				w.t.Errorf("the device of interface %s has refused %d packets as %s", i.Name, n, reason)
			}
		}
	}
}

// answers sends a request from the family's client, and reports whether a right response has come.
func (w *world) answers(to netip.Addr, proto byte, body []byte, isRight func(packet) bool) bool {
	f := familyOf(to)
	w.send(packet{src: f.client, dst: to, ttl: 64, proto: proto, body: body})
	w.settle()
	return slices.ContainsFunc(w.sent, func(p packet) bool { return p.src == to && p.dst == f.client && p.is(proto) && isRight(p) })
}
