package packet

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// ipFrame returns a frame from src to dst. fragment is 0 for a whole segment, 1 for
// its first fragment and 2 for its last one. With an odd id an IPv4 header has options.
func ipFrame(mac hal.MAC, src, dst netip.AddrPort, fragment, id byte) []byte {
	be := binary.BigEndian
	p, more := netiftest.Packet(mac, 12), []byte(nil)
	if src.Addr().Is4() {
		more = make([]byte, id%2*4)
		p = be.AppendUint16(append(p, 8, 0, 0x45+id%2, 0, 0, 44+id%2*4, 0, id), [...]uint16{0x4000, 0x2000, 3}[fragment])
		p = append(p, 64, iphdr.TCP, 0, 0)
	} else if fragment == 0 {
		p = append(p, 0x86, 0xdd, 0x60, 0, 0, 0, 0, 24, iphdr.TCP, 64)
	} else {
		p = append(p, 0x86, 0xdd, 0x60, 0, 0, 0, 0, 32, 44, 64)
		more = []byte{iphdr.TCP, 0, 0, [...]byte{1: 1, 2: 24}[fragment], 0, 0, 0, id}
	}
	payload := make([]byte, 24)
	if fragment < 2 {
		be.PutUint32(payload, uint32(src.Port())<<16|uint32(dst.Port()))
	}
	payload[23] = id
	return slices.Concat(p, src.Addr().AsSlice(), dst.Addr().AsSlice(), more, payload)
}

// Segments arrive where QueueOf reports, and the fragments of one arrive together. That holds also after the interface
// was down, when the kernel has added the sockets to their group again.
func TestSegmentsArriveAtQueueOf(t *testing.T) {
	for _, spec := range []string{"packet:veth0?queues=3", "packet:veth0?queues=4"} {
		ours, theirs := cable(t)
		dev := netiftest.Open(t, ours, spec)
		s, _ := hal.As[hal.Spreader](dev)
		mac := dev.Info().MAC
		for round := range 2 {
			if round == 1 {
				// The other end is down too, so that it sends as soon as it is up.
				theirs.Run("ip", "link", "set", "veth0", "down")
				ours.Run("ip", "link", "set", "veth0", "down")
				ours.Run("ip", "link", "set", "veth0", "up")
				theirs.Run("ip", "link", "set", "veth0", "up")
			}
			far := theirs.PacketSocket(t, "veth0")
			queueOf := func(p []byte) int {
				if err := far.Send(p); err != nil {
					t.Fatal(err)
				}
				return int(receiveOf(t, dev, 1, func(got []byte) bool { return slices.Equal(got, p) })[0][0])
			}
			for _, c := range [][2]string{{"198.18.0.1", "198.18.1.2:80"}, {"fd01:2:3:4:5:6:7:8", "[fd09:a:b:c:d:e:f:1]:80"}} {
				used, dst := map[int]bool{}, netip.MustParseAddrPort(c[1])
				for id := range byte(32) {
					src := netip.AddrPortFrom(netip.MustParseAddr(c[0]), 40000+2*uint16(id))
					got := queueOf(ipFrame(mac, src, dst, 0, id))
					if want := s.QueueOf(src, dst); got != want {
						t.Fatalf("%s, round %d: %v to %v arrived at queue %d, want %d", spec, round, src, dst, got, want)
					}
					used[got] = true
					if first, last := queueOf(ipFrame(mac, src, dst, 1, id)), queueOf(ipFrame(mac, src, dst, 2, id)); first != last {
						t.Fatalf("%s: the fragments of %v to %v arrived at queues %d and %d", spec, src, dst, first, last)
					}
				}
				if len(used) != dev.Info().Queues {
					t.Errorf("%s: connections to %v used only the queues %v", spec, dst, used)
				}
			}
		}
	}
}
