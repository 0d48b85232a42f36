package iplayer

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

func TestPathMTUs(t *testing.T) {
	var paths PathMTUs
	var now tcpip.MonotonicTime
	for _, step := range []struct {
		name           string
		after          time.Duration
		reported, want uint32 // reported is 0 if no message arrives
	}{
		{"nothing was reported", 0, 0, 0},
		{"the first report counts", 0, 1400, 1400},
		{"a larger MTU is ignored", time.Minute, 1450, 1400},
		{"a tiny MTU is raised", 0, 68, minPathMTU},
		{"the entry is about to expire", pathMTUTimeout - 1, 0, minPathMTU},
		{"the entry has expired", 1, 0, 0},
	} {
		now = now.Add(step.after)
		if step.reported != 0 {
			paths.record(peer, step.reported, now)
		}
		if got, isRaised := paths.lookup(peer, now); got != step.want || isRaised != (got == minPathMTU) {
			t.Errorf("%s: the path MTU is %d (raised: %t), want %d", step.name, got, isRaised, step.want)
		}
	}
	if !paths.isEmpty() {
		t.Error("the expired entry is still counted")
	}
}

// After a router's message, the cores share no lock for a datagram, whatever its destination.
func TestPathMTULookupTakesNoLock(t *testing.T) {
	var paths PathMTUs
	var now tcpip.MonotonicTime
	paths.record(peer, 1400, now)
	paths.mu.Lock() // a lookup that needed it would hang
	defer paths.mu.Unlock()
	allocs := testing.AllocsPerRun(10, func() {
		known, _ := paths.lookup(peer, now)
		other, _ := paths.lookup(tcpip.AddrFrom4([4]byte{192, 0, 2, 99}), now)
		if known != 1400 || other != 0 {
			t.Errorf("the path MTUs are %d and %d", known, other)
		}
	})
	if allocs > 0 {
		t.Errorf("the lookups allocate %v times", allocs)
	}
}

func TestDatagramIsFragmentedToPathMTU(t *testing.T) {
	var w Wrapper
	st, link := newStack(t, &w)
	w.Paths.record(peer, 600, st.Clock().NowMonotonic())
	ep, err := st.NewEndpoint(udp.ProtocolNumber, ipv4.ProtocolNumber, new(waiter.Queue))
	if err != nil {
		t.Fatal(err)
	}
	defer ep.Close()
	if _, err := ep.Write(bytes.NewReader(make([]byte, 1000)), tcpip.WriteOptions{To: &tcpip.FullAddress{Addr: peer, Port: 7}}); err != nil {
		t.Fatal(err)
	}

	type fragment struct {
		offset, size uint16
		more         bool
	}
	var got []fragment
	for pkt := link.Read(); pkt != nil; pkt = link.Read() {
		ip := header.IPv4(pkt.NetworkHeader().Slice())
		if !ip.IsChecksumValid() {
			t.Errorf("fragment %d has a wrong header checksum", len(got))
		}
		got = append(got, fragment{ip.FragmentOffset(), ip.PayloadLength(), ip.More()})
		pkt.DecRef()
	}
	if want := []fragment{{0, 576, true}, {576, 432, false}}; !slices.Equal(got, want) {
		t.Errorf("the fragments are %+v, want %+v", got, want)
	}
}
