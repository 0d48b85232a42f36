package stack

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// sendIPv4 sends packets from the peer, and lets the host process each.
func (c *testPeer) sendIPv4(packets ...[]byte) {
	for _, p := range packets {
		c.send(ether(c.world.mac(), c.mac, 0x0800, p))
		c.settle()
	}
}

// A reassembled IPv4 packet has at most 65,535 bytes, including the options of its first fragment.
func TestOversizedPacketsAreDropped(t *testing.T) {
	recordRoute := []byte{7, 7, 4, 0, 0, 0, 0, 0}
	payloads := map[uint8]func(size int) []byte{
		1: stacktest.EchoRequest4,
		17: func(size int) []byte {
			return append([]byte{0, 9, 0, 9, byte(size >> 8), byte(size), 0, 0}, make([]byte, size-8)...)
		},
		253: func(size int) []byte { return make([]byte, size) },
	}
	for protocol, payload := range payloads {
		for _, test := range []struct {
			size    int
			options []byte
			isValid bool
		}{{65515, nil, true}, {65516, nil, false}, {65507, recordRoute, true}, {65508, recordRoute, false}} {
			for _, reversed := range []bool{false, true} {
				name := fmt.Sprintf("protocol %d, %+v, reversed %v", protocol, test, reversed)
				c := newWorld(t, 1).newPeer(Config{}, "IPv4")
				isAnswered := false
				c.stations = append(c.stations, func(frame []byte) {
					h, _ := offload.Parse(frame)
					isAnswered = isAnswered || h.Proto == uint8(header.ICMPv4ProtocolNumber)
				})
				fragments := stacktest.IPv4{
					From: c.peerAddr.Addr(), To: c.hostAddr.Addr(), Protocol: protocol, Options: test.options, Payload: payload(test.size),
				}.Fragments(1400)
				if reversed {
					slices.Reverse(fragments)
				}
				c.sendIPv4(fragments...)
				drops := c.drops("rx-malformed") + c.h.Stats().IP.Malformed
				if isAnswered != test.isValid || (drops == 0) != test.isValid {
					t.Errorf("%s: answered %v, %d drops", name, isAnswered, drops)
				}
			}
		}
	}
}

// padding returns an IPv6 header of size bytes whose options are all padding.
func padding(next uint8, size int) []byte {
	return append([]byte{next, byte(size/8 - 1)}, make([]byte, size-2)...)
}

const destinationOptions = 60

// The bytes that follow an IPv6 packet in its frame reach no socket, also behind extension headers.
func TestTrailerIsCutOff(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv6", func(t *testing.T, c *testPeer) {
		send := func(next uint8, body []byte, offset int, more bool) {
			frame := c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), next, body, offset, more, 1)
			c.send(append(frame, "trailer"...))
			c.settle()
		}
		send(destinationOptions, append(padding(6, 8), c.segment(ack, []byte("whole"))...), 0, false)
		c.mustRead("whole")

		segment := c.segment(ack, []byte("in two fragments"))
		send(6, segment[:24], 0, true)
		send(6, segment[24:], 24, false)
		c.mustRead("in two fragments")
	})
}
