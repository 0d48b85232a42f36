package netconf_test

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// querier is a switch with IGMP and MLD snooping: it records the groups that a host reports,
// and sends queries.
type querier struct {
	w      *world
	groups map[netip.Addr]byte // with the type of the last record
}

func (w *world) snoop() *querier {
	q := &querier{w, map[netip.Addr]byte{}}
	w.stations = append(w.stations, q.frame)
	return q
}

// frame reads reports of IGMPv3 (RFC 3376, section 4.2) and MLDv2 (RFC 3810, section 5.2).
func (q *querier) frame(p []byte) {
	note := func(records []byte, n, size int) {
		for range n {
			a, _ := netip.AddrFromSlice(records[4:size])
			q.groups[a] = records[0]
			records = records[size:]
		}
	}
	switch {
	case p[12] == 8 && p[13] == 0 && p[23] == 2:
		if igmp := p[14+4*int(p[14]&15):]; igmp[0] == 0x22 {
			note(igmp[8:], int(binary.BigEndian.Uint16(igmp[6:])), 8)
		}
	case p[12] == 0x86 && p[13] == 0xdd && p[20] == 0 && p[62] == 143:
		note(p[70:], int(binary.BigEndian.Uint16(p[68:])), 20)
	}
}

// askAll sends general queries of IGMPv3 and MLDv2, to be answered within a second.
func (q *querier) askAll() {
	ip := []byte{0x46, 0xc0, 0, 36, 0, 0, 0, 0, 1, 2, 0, 0, 10, 0, 0, 254, 224, 0, 0, 1, 0x94, 4, 0, 0}
	binary.BigEndian.PutUint16(ip[10:], ^stacktest.Sum(0, ip))
	igmp := []byte{0x11, 10, 0, 0, 0, 0, 0, 0, 2, 125, 0, 0}
	binary.BigEndian.PutUint16(igmp[2:], ^stacktest.Sum(0, igmp))
	q.w.send(stacktest.Ether(hal.MAC{1, 0, 0x5e, 0, 0, 1}, stacktest.RouterMAC, 0x0800, append(ip, igmp...)))

	mld := make([]byte, 28)
	mld[0], mld[24], mld[25] = 130, 2, 125
	binary.BigEndian.PutUint16(mld[4:], 1000)
	p := stacktest.ICMP6(stacktest.RouterIP, stacktest.AllNodes, mld)
	p[5], p[6], p[7] = p[5]+8, 0, 1
	p = slices.Insert(p, 40, 58, 0, 5, 2, 0, 0, 1, 0) // hop-by-hop, with the router alert
	q.w.send(stacktest.Ether(hal.MAC{0x33, 0x33, 0, 0, 0, 1}, stacktest.RouterMAC, 0x86dd, p))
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

// TestReportsRepeat: the same seed gives the same frames, although gVisor sends reports in
// the order of a Go map.
func TestReportsRepeat(t *testing.T) {
	run := func() (frames []string) {
		w := newWorld(t, 1)
		w.stations = append(w.stations, func(p []byte) { frames = append(frames, string(p)) })
		q := w.snoop()
		h := w.open(stack.Config{}, stack.Interface{SLAAC: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}})
		sockets := []api.Socket{socketOf(t, h, api.UDP), socketOf(t, h, api.UDP)}
		for i := range byte(8) {
			s := sockets[i%2]
			for _, g := range []netip.Addr{netip.AddrFrom4([4]byte{239, 1, 2, i}), netip.AddrFrom16([16]byte{0: 0xff, 1: 5, 15: i})} {
				ok(t, h, api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(g, 0)})
			}
		}
		w.pass(time.Minute)
		q.askAll()
		w.pass(time.Minute)
		if len(q.groups) < 16 {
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
