package packet

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// queueKinds are configurations for all kinds of receive queue.
var queueKinds = map[string]Config{"default": {}, "queues=2": {Queues: 2}, "ring=on": {Ring: true}, "ring=off": {noRing: true}}

// waitForPackets waits until the kernel has handed packets over to the first queue. With ring=on that takes a moment.
func waitForPackets(t *testing.T, dev *device) {
	t.Helper()
	testenv.WaitUntil(t, "the socket is readable", func() bool {
		ready, _ := rawcall.Poll(dev.queues[0].rxFD, unix.POLLIN)
		return ready
	})
}

// A gate waits for the SYNs in a backlog, and takes a SYN for lost if there is no backlog.
func TestBacklog(t *testing.T) {
	for name, c := range queueKinds {
		t.Run(name, func(t *testing.T) {
			dev, send := openOnTAP(t, c)
			dev.WatchSYNs(func([]byte) {})
			rx, _ := netiftest.Queues(t, dev)
			check := func(state string, want bool) {
				t.Helper()
				if got := dev.HasBacklog(); got != want {
					t.Errorf("%s, HasBacklog returns %t", state, got)
				}
			}
			check("without packets", false)

			send(plainPacket(dev.mac))
			send(plainPacket(dev.mac))
			waitForPackets(t, dev)
			fs := make([]hal.Frame, 1)
			if n, err := rx.Rx(fs); n != 1 || err != nil {
				t.Fatalf("Rx = %d, %v", n, err)
			}
			rx.Release(fs)
			check("after the first of two packets", true)

			receive(t, dev, 1)
			send(plainPacket(dev.mac))
			waitForPackets(t, dev)
			check("with a packet that has arrived after the queue was read to its end", false)
			check("with that packet at the next call", true)
		})
	}
}

func TestSYNsAreReported(t *testing.T) {
	const syn, ack = 0x02, 0x10
	ipv4 := func(protocol, options byte) []byte {
		return append([]byte{0x08, 0x00, 0x45 + options/4, 11: protocol, 21: 0}, make([]byte, options)...)
	}
	ipv6 := func(next byte) []byte { return []byte{0x86, 0xdd, 0x60, 8: next, 41: 0} }
	tcp := func(flags byte) []byte { return []byte{13: flags, 19: 0} }
	packets := []struct {
		name        string
		ip, payload []byte // from the EtherType on
		want        bool
	}{
		{"SYN", ipv4(iphdr.TCP, 0), tcp(syn), true},
		{"SYN behind IPv4 options", ipv4(iphdr.TCP, 40), tcp(syn), true},
		{"SYN-ACK", ipv4(iphdr.TCP, 0), tcp(syn | ack), false},
		{"segment that ends before its flags", ipv4(iphdr.TCP, 40), tcp(syn)[:13], false},
		{"IPv4 header that is cut", ipv4(iphdr.TCP, 0)[:8], nil, false},
		{"UDP", ipv4(iphdr.UDP, 0), tcp(syn), false},
		{"IPv6 SYN", ipv6(iphdr.TCP), tcp(syn), true},
		{"IPv6 ACK", ipv6(iphdr.TCP), tcp(ack), false},
		{"IPv6 extension header", ipv6(iphdr.DstOpts), tcp(0), true},
		{"ICMPv6", ipv6(iphdr.ICMPv6), tcp(syn), false},
		{"another EtherType", []byte{0x88, 0xb5, 0x45, 8: iphdr.TCP, 11: iphdr.TCP, 35: syn, 41: 0}, tcp(syn), false},
	}
	for name, c := range queueKinds {
		t.Run(name, func(t *testing.T) {
			dev, send := openOnTAP(t, c)
			var reported []byte
			dev.WatchSYNs(func(packet []byte) { reported = slices.Clone(packet) })
			for _, p := range packets {
				reported = nil
				send(slices.Concat(make([]byte, offload.VirtioLen), dev.mac[:], []byte{2, 0, 0, 0, 0, 9}, p.ip, p.payload))
				receiveOf(t, dev, 1, func([]byte) bool { return true })
				if got := slices.Equal(reported, slices.Concat(p.ip[2:], p.payload)); got != p.want {
					t.Errorf("%s: the device has reported %x", p.name, reported)
				}
			}
		})
	}
}
