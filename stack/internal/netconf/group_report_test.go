package netconf_test

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// querier is a switch with IGMP and MLD snooping: it records the groups that a host reports,
// and sends queries.
type querier struct {
	w      *world
	groups map[netip.Addr]byte // with the type of the last record, or of an older version's message
	mtu    int
}

func (w *world) snoop() *querier {
	q := &querier{w, map[netip.Addr]byte{}, w.dev.Info().MTU}
	w.stations = append(w.stations, q.frame)
	return q
}

// frame reads the reports of all versions (RFC 3376, section 4.2; RFC 3810, section 5.2). It ignores
// a packet that exceeds the MTU, or that has a wrong checksum.
func (q *querier) frame(p []byte) {
	be := binary.BigEndian
	switch ip := p[hal.EthernetHeaderLen:]; {
	case len(ip) > q.mtu:
	case be.Uint16(p[12:]) == 0x0800 && ip[9] == 2:
		igmp := ip[24:be.Uint16(ip[2:])]
		if stacktest.Sum(0, ip[:24]) == 0xffff && stacktest.Sum(0, igmp) == 0xffff {
			q.record(igmp, 4)
		}
	case be.Uint16(p[12:]) == 0x86dd && ip[6] == 0:
		mld := ip[48 : 40+be.Uint16(ip[4:])]
		pseudoHeader := stacktest.Sum(58+uint16(len(mld)), ip[8:40])
		if stacktest.Sum(pseudoHeader, mld) == 0xffff {
			q.record(mld, 16)
		}
	}
}

// record records the groups of a message whose addresses have size bytes.
func (q *querier) record(message []byte, size int) {
	if kind := message[0]; kind != 0x22 && kind != 143 { // the older versions end with their only group
		group, _ := netip.AddrFromSlice(message[len(message)-size:])
		q.groups[group] = kind
		return
	}
	for n := range int(binary.BigEndian.Uint16(message[6:])) {
		record := message[8+n*(4+size):]
		group, _ := netip.AddrFromSlice(record[4 : 4+size])
		q.groups[group] = record[0]
	}
}

// General queries without their checksums. IGMPv1 allows 10 s for the response, and the others 1 s.
var (
	igmpV1 = []byte{0x11, 7: 0}
	igmpV2 = []byte{0x11, 10, 7: 0}
	igmpV3 = []byte{0x11, 10, 8: 2, 125, 11: 0}
	mldV1  = []byte{130, 4: 0x03, 0xe8, 23: 0}
	mldV2  = []byte{130, 4: 0x03, 0xe8, 24: 2, 125, 27: 0}
)

var routerAlert = []byte{0x94, 4, 0, 0}

// igmpFrame returns a frame with a query and IP options.
func igmpFrame(query, options []byte) []byte {
	p := stacktest.IPv4{
		From: netip.MustParseAddr("10.0.0.254"), To: netip.MustParseAddr("224.0.0.1"),
		Protocol: 2, TTL: 1, Options: options, Payload: slices.Clone(query),
	}
	binary.BigEndian.PutUint16(p.Payload[2:], ^stacktest.Sum(0, query))
	return stacktest.Ether(hal.MAC{1, 0, 0x5e, 0, 0, 1}, stacktest.RouterMAC, 0x0800, p.Fragments(1480)[0])
}

// mldFrame returns a frame with a query.
func mldFrame(query []byte) []byte {
	p := stacktest.ICMP6(stacktest.RouterIP, stacktest.AllNodes, slices.Clone(query))
	p[5], p[6], p[7] = p[5]+8, 0, 1
	p = slices.Insert(p, 40, 58, 0, 5, 2, 0, 0, 1, 0) // hop-by-hop, with the router alert
	return stacktest.Ether(hal.MAC{0x33, 0x33, 0, 0, 0, 1}, stacktest.RouterMAC, 0x86dd, p)
}

// askAll sends general queries of IGMPv3 and MLDv2, to be answered within a second.
func (q *querier) askAll() {
	q.w.send(igmpFrame(igmpV3, routerAlert))
	q.w.send(mldFrame(mldV2))
}

// Types of records: isExclude in replies to a query, the others in unsolicited reports.
const (
	isExclude = 2
	toInclude = 3
	toExclude = 4
)

func TestMembershipsAreReported(t *testing.T) {
	w := newWorld(t, 1)
	q := w.snoop()
	h := w.open(stack.Config{}, stack.Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::12:3456/64")}})
	s := socketOf(t, h, api.UDP)
	groups := []netip.Addr{netip.MustParseAddr("239.1.2.3"), netip.MustParseAddr("ff05::1234")}
	for _, g := range groups {
		ok(t, h, api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(g, 0)})
	}
	w.settle()
	solicited := netip.MustParseAddr("ff02::1:ff12:3456") // RFC 4291, section 2.7.1
	for _, g := range append(groups, solicited) {
		if q.groups[g] != toExclude {
			t.Errorf("%v is not reported: %v", g, q.groups)
		}
	}
	w.pass(time.Minute)
	clear(q.groups)
	w.pass(time.Minute)
	if len(q.groups) > 0 {
		t.Errorf("reported without a question: %v", q.groups)
	}
	q.askAll()
	w.pass(2 * time.Second)
	for _, g := range append(groups, solicited) {
		if q.groups[g] != isExclude {
			t.Errorf("%v is not in the answer: %v", g, q.groups)
		}
	}
	for _, g := range groups {
		ok(t, h, api.Request{Kind: api.KindLeave, Sock: s, Addr: netip.AddrPortFrom(g, 0)})
	}
	w.settle()
	for _, g := range groups {
		if q.groups[g] != toInclude {
			t.Errorf("%v is left, and that is not reported: %v", g, q.groups)
		}
	}
}

// TestEveryGroupIsReported: a query of any version gets a report of each group, for any number of
// groups and any MTU.
func TestEveryGroupIsReported(t *testing.T) {
	type family struct {
		addr, firstGroup string
		mtus             []int
	}
	v4 := family{"10.0.0.1/24", "239.1.0.1", []int{1500, 68, 576, 1450, 9000}}
	v6 := family{"fd00::1/64", "ff15::1", []int{1450, 1280, 1492, 1500, 9000}}
	often := testenv.Size(333, testenv.FullSize(37, 1), 1)
	rarely := testenv.Size(333, 111, 1) // the older versions need a packet for each group
	for _, test := range []struct {
		name string
		family
		query []byte
		want  byte
		step  int
	}{
		{"IGMPv1", v4, igmpFrame(igmpV1, nil), 0x12, rarely},
		{"IGMPv2", v4, igmpFrame(igmpV2, routerAlert), 0x16, rarely},
		{"IGMPv2 without alert", v4, igmpFrame(igmpV2, nil), 0x16, rarely},
		{"IGMPv3", v4, igmpFrame(igmpV3, routerAlert), isExclude, often},
		{"IGMPv3 without alert", v4, igmpFrame(igmpV3, nil), isExclude, rarely},
		{"MLDv1", v6, mldFrame(mldV1), 131, rarely},
		{"MLDv2", v6, mldFrame(mldV2), isExclude, often},
	} {
		for _, mtu := range test.mtus[:testenv.FullSize(2, len(test.mtus))] {
			t.Run(fmt.Sprint(test.name, "/", mtu), func(t *testing.T) {
				w := newWorldWithMTU(t, 1, mtu)
				w.open(stack.Config{}, stack.Interface{Addrs: []netip.Prefix{netip.MustParsePrefix(test.addr)}})
				w.snoop().checkReports(groupsFrom(test.firstGroup, 1000), test.step, test.query, test.want)
			})
		}
	}
}

func TestReportsFitTheAdvertisedMTU(t *testing.T) {
	w := newWorld(t, 1)
	q := w.snoop()
	q.mtu = 1450
	mtuOption := binary.BigEndian.AppendUint32([]byte{5, 1, 0, 0}, uint32(q.mtu))
	stacktest.NewRouter(w.link(), mtuOption)
	w.open(stack.Config{}, stack.Interface{SLAAC: true})
	q.checkReports(groupsFrom("ff15::1", 100), 1, mldFrame(mldV2), isExclude)
}

// groupsFrom returns n consecutive groups.
func groupsFrom(first string, n int) (groups []netip.Addr) {
	for g := netip.MustParseAddr(first); len(groups) < n; g = g.Next() {
		groups = append(groups, g)
	}
	return groups
}

// checkReports lets the host join groups. After every step joins it sends a query, and requires that
// all joined groups are reported with the type want.
func (q *querier) checkReports(groups []netip.Addr, step int, query []byte, want byte) {
	w := q.w
	s := socketOf(w.t, w.h, api.UDP)
	for n, group := range groups {
		ok(w.t, w.h, api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(group, 0)})
		if n%step != 0 {
			continue
		}
		w.pass(20 * time.Second) // for the unsolicited reports
		clear(q.groups)
		w.send(query)
		w.pass(10 * time.Second)
		for _, g := range groups[:n+1] {
			if got := q.groups[g]; got != want {
				w.t.Fatalf("with %d groups, the report of %v has the type %d, want %d", n+1, g, got, want)
			}
		}
	}
}

// TestReportsRepeat: the same seed gives the same frames, although gVisor sends reports in
// the order of a Go map.
func TestReportsRepeat(t *testing.T) {
	run := func() (frames []string) {
		w := newWorld(t, 1)
		w.stations = append(w.stations, func(p []byte) { frames = append(frames, string(p)) })
		q := w.snoop()
		h := w.open(stack.Config{}, stack.Interface{SLAAC: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}})
		sockets := []api.Socket{socketOf(t, h, api.UDP), socketOf(t, h, api.UDP)}
		for i := range byte(200) {
			s := sockets[i%2]
			for _, g := range []netip.Addr{netip.AddrFrom4([4]byte{239, 1, 2, i}), netip.AddrFrom16([16]byte{0: 0xff, 1: 5, 15: i})} {
				ok(t, h, api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(g, 0)})
			}
		}
		w.pass(time.Minute)
		q.askAll()
		w.pass(time.Minute)
		if len(q.groups) < 400 {
			t.Errorf("reported: %v", slices.Collect(maps.Keys(q.groups)))
		}
		ok(t, h, api.Request{Kind: api.KindClose, Sock: sockets[0]}) // leaves several groups at once
		w.pass(time.Minute)
		h.Close()
		for w.deliver() {
		}
		return frames
	}
	first := run()
	for range 5 {
		if !slices.Equal(first, run()) {
			t.Fatal("the same seed gives other frames")
		}
	}
}
