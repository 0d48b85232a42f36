package bridge

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// The cores of a host have a stack and bridges each, with the same numbers of interfaces. This file lets one core give
// packets to another.

// IsBroadcast reports whether a received packet's destination is a broadcast address. The bridge is interface nic of st.
func (br *Bridge) IsBroadcast(st *stack.Stack, nic tcpip.NICID, a netip.Addr) bool {
	if !a.Is4() || a == br.rx.demux.lastDst { // saves the search for most packets
		return false
	}
	return a == broadcast || st.IsSubnetBroadcast(nic, header.IPv4ProtocolNumber, gv.ExactAddress(a))
}

// ReceiveFrame processes a packet that is one frame as if the device had received it. The caller is the goroutine that
// calls Receive.
func (br *Bridge) ReceiveFrame(frame []hal.Frame) {
	br.deliver(frame, nil)
	br.endBurst(0)
}

// WriteFrame sends a frame that is complete, after the packets that already wait.
func (br *Bridge) WriteFrame(frame []byte) {
	pkt := newPacket(buffer.MakeWithData(frame))
	defer pkt.DecRef()
	br.writePacket(pkt)
}
