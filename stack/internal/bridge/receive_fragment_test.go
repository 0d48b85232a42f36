package bridge

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip/faketime"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
)

type fragment struct {
	from, to   netip.Addr
	proto      uint8
	id, offset uint16
	isLast     bool
}

// frame returns the fragment in a frame for the MAC address 0.
func (f fragment) frame(payload []byte) []byte {
	more := uint8(1)
	if f.isLast {
		more = 0
	}
	if f.to.Is6() {
		extension := []byte{f.proto, 0, byte(f.offset >> 8), byte(f.offset) | more, 0, 0, byte(f.id >> 8), byte(f.id)}
		return ipFrame(f.from, f.to, header.IPv6FragmentHeader, extension, payload)
	}
	b := ipFrame(f.from, f.to, f.proto, payload)
	ip := header.IPv4(b[hal.EthernetHeaderLen:])
	ip.SetID(f.id)
	ip.SetFlagsFragmentOffset(more, f.offset)
	fixIP(b)
	return b
}

// A packet is reassembled unless its earlier fragments are so old that its ID may have been reused.
// Each fragment that completes no packet is counted in the end, and is then forgotten.
func TestFragmentsAreReassembledOrCounted(t *testing.T) {
	for _, c := range []struct {
		name       string
		isIPv6     bool
		others     int             // how many other fragments follow the first and the second of three
		change     func(*fragment) // makes them differ from the first fragment
		wait       time.Duration   // before the last fragment
		isComplete bool
	}{
		{name: "at the longest distance", others: maxDistance, change: nextID, isComplete: true},
		{name: "beyond that distance", others: maxDistance + 1, change: nextID},
		{name: "among another source's", others: maxDistance + 1, change: nextSource, isComplete: true},
		{name: "among another protocol's", others: 1, change: func(f *fragment) { f.proto++ }, isComplete: true},
		{name: "just in time", wait: ipv4.ReassembleTimeout - 1, isComplete: true},
		{name: "too late", wait: ipv4.ReassembleTimeout},
		{name: "IPv6, whose IDs are long", isIPv6: true, others: maxDistance + 1, change: nextID, wait: ipv4.ReassembleTimeout, isComplete: true},
	} {
		local, peer := "10.0.0.1", "10.0.0.2"
		if c.isIPv6 {
			local, peer = "fd00::1", "fd00::2"
		}
		host, clock := newWrappedStack(t, local, peer), faketime.NewManualClock()
		host.bridge.SetStack(host.st, host.ip)
		tracker, notified := &host.bridge.gvisor.incomplete, 0
		tracker.clock = clock
		tracker.notify = func(_ string, fragments uint64) { notified += int(fragments) }
		receive := func(f fragment) {
			frame := f.frame(make([]byte, 8))
			copy(frame, host.bridge.LinkAddress())
			host.bridge.ReceiveFrames([]hal.Frame{{Data: frame}})
		}

		f := fragment{from: netip.MustParseAddr(peer), to: netip.MustParseAddr(local), proto: iphdr.UDP}
		other := f
		for ; f.offset < 16; f.offset += 8 {
			receive(f)
			for range c.others {
				c.change(&other)
				receive(other)
			}
		}
		clock.Advance(c.wait)
		f.isLast = true
		receive(f)
		if isComplete := host.st.Stats().IP.PacketsDelivered.Value() == 1; isComplete != c.isComplete {
			t.Errorf("%s: the packet is complete: %v", c.name, isComplete)
		}

		want := 2 * c.others
		if !c.isComplete { // the last fragment belongs to a new packet, whose other fragments follow
			f.isLast = false
			for _, f.offset = range []uint16{0, 8} {
				receive(f)
			}
			want += 2
		}
		clock.Advance(reassemblyTime)
		if got := int(host.bridge.Drops()[DropFragment]); got != want || notified != want {
			t.Errorf("%s: %d fragments are counted and %d reported, want %d", c.name, got, notified, want)
		}
		if len(tracker.packets) > 0 || len(tracker.sources) > 0 {
			t.Errorf("%s: %d packets and %d sources are remembered", c.name, len(tracker.packets), len(tracker.sources))
		}
	}
}

func nextID(f *fragment)     { f.id++ }
func nextSource(f *fragment) { f.from = f.from.Next() }

// A flood of fragments takes a bounded amount of memory, also if nobody reads the counters.
func TestIncompletePacketsAreBounded(t *testing.T) {
	var f incomplete
	f.init(faketime.NewManualClock())
	for id := range uint32(maxIncomplete + 10) {
		f.add(iplayer.FragmentID{ID: id})
	}
	if kept := len(f.packets); kept != maxIncomplete || f.drops() != 10 {
		t.Errorf("%d packets are tracked and %d counted, want %d and 10", kept, f.drops(), maxIncomplete)
	}
}
