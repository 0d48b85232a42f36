package iplayer

import (
	"math"
	"testing"

	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Only a verified packet of a possible length skips checkReassembled.
func TestCheckReassembledAtTheLongestPacket(t *testing.T) {
	st, _ := newStack(t, new(Wrapper))
	d := InputOf(st, 1).to
	for _, isVerified := range []bool{false, true} {
		for _, size := range []int{math.MaxUint16, math.MaxUint16 + 1} {
			pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(make([]byte, size))})
			defer pkt.DecRef()
			pkt.NetworkProtocolNumber, pkt.RXChecksumValidated = header.IPv4ProtocolNumber, isVerified
			ip, _ := pkt.NetworkHeader().Consume(header.IPv4MinimumSize)
			header.IPv4(ip).SetHeaderLength(header.IPv4MinimumSize)
			ok := d.checkReassembled(pkt)
			if hasSum := header.IPv4(ip).IsChecksumValid(); ok != (size == math.MaxUint16) || hasSum != (ok && !isVerified) {
				t.Errorf("%d bytes, verified %v: accepted %v, with a new checksum %v", size, isVerified, ok, hasSum)
			}
		}
	}
}
