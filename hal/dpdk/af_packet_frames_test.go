//go:build dpdk && cgo && linux

package dpdk

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// fragments cuts a UDP datagram over IPv4 into frames with at most size bytes of it each.
func fragments(payload []byte, size int) (frames [][]byte) {
	datagram := append([]byte{0x30, 0x39, 0x30, 0x39, byte((len(payload) + 8) >> 8), byte(len(payload) + 8), 0, 0}, payload...)
	for at := 0; at < len(datagram); at += size {
		part := datagram[at:min(at+size, len(datagram))]
		frame, _ := segment(make([]byte, max(0, len(part)-20)), 0)
		ip := frame[hal.EthernetHeaderLen:]
		offset := at / 8
		if at+size < len(datagram) {
			offset |= 0x2000
		}
		ip[4], ip[5], ip[6], ip[7], ip[9] = 0x12, 0x34, byte(offset>>8), byte(offset), 17
		ip[10], ip[11] = 0, 0
		var sum offload.Sum
		sum.Add(ip[:20])
		binary.BigEndian.PutUint16(ip[10:], ^sum.Fold())
		copy(ip[20:], part)
		frames = append(frames, frame)
	}
	return frames
}

// Packets of the interface's MTU arrive whole on net_af_packet, and fragments as they were
// sent. By default the kernel joins fragments for a fanout group, and truncates what is longer
// than a frame of the ring.
func TestPacketSocketTruncatesNothing(t *testing.T) {
	needKernel(t)
	lab := netlab.New(t)
	a, b := lab.Namespace("a"), lab.Namespace("b")
	for _, mtu := range []int{1500, 1980, 9000} {
		t.Run(fmt.Sprint("mtu=", mtu), func(t *testing.T) {
			name := veth(t, a, b, lab)
			for _, ns := range []*netlab.Namespace{a, b} {
				ns.Run("ip", "link", "set", name, "mtu", fmt.Sprint(mtu))
			}
			d := openSpec(t, "dpdk:net_af_packet%d?iface=%s&netns=%s", number(), name, a.Path())
			rx, _, err := d.Queue(0)
			if err != nil {
				t.Fatal(err)
			}
			whole, _ := segment(make([]byte, mtu-40), 0)
			far := b.PacketSocket(t, name)
			for _, packet := range append(fragments(make([]byte, 20000), (mtu-20)&^7), whole) {
				if err := far.Send(packet); err != nil {
					t.Fatal(err)
				}
				awaitPacket(t, d, rx, packet)
			}
		})
	}
}
