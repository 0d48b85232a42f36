package bridge

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// This file connects the parts of a receiver to the core.

// SetFlows makes the bridge pass segments to f. Only the goroutine that calls Receive may call it.
func (r *receiver) SetFlows(f Flows) { r.tcp.flows = f }

// SetDatagramReads makes the bridge pass received datagrams to reads, while packets may bypass the
// IP layer: see [Bridge.StartEarlyDemux]. Only the goroutine that calls Receive may call it.
func (r *receiver) SetDatagramReads(reads DatagramReads) {
	r.datagrams.reads = reads
	r.demux.reads = reads
}

// SetOverload makes the bridge shed packets and queue SYNs. The bridge needs [Flows]. Call
// SetOverload before Receive, and the Begin methods of the Policy and the Share before each call of
// Receive.
func (r *receiver) SetOverload(o Overload) {
	r.shedder.Overload = o
}

// SetControl makes Receive call f for each valid packet that no flow has taken, before
// Options.Admit. It is meant for protocols that configure the interface, such as DHCP. If f returns
// true, it has consumed the packet, and gVisor does not receive it. f may call gVisor and
// WriteFrame, and must not keep its arguments. If f leaves a datagram to a socket, it may not see
// the burst's next datagrams for that address and port. Only the goroutine that calls Receive may
// call SetControl.
func (r *receiver) SetControl(f func(*offload.Headers, []hal.Frame) (consumed bool)) {
	r.control = f
}

// SetForwarding records whether gVisor forwards. isLocal reports whether gVisor never forwards
// packets to an address. A nil isLocal means that any packet may be forwarded, as when packet
// filters can change addresses. Only the goroutine that calls Receive may call SetForwarding.
func (r *receiver) SetForwarding(on bool, isLocal func(netip.Addr) bool) {
	r.gvisor.forwarding = forwarding{on, isLocal}
}

// SetTransit makes the bridge pass packets for other hosts to t. Only the goroutine that calls
// Receive may call it.
func (r *receiver) SetTransit(nic tcpip.NICID, t *iplayer.Transit) {
	r.gvisor.transit = t
	r.gvisor.nic = nic
	r.demux.transit = t
	t.Attach(nic)
}

// SetStack tells the bridge its stack, whose IP protocols ip has wrapped. Only then does the bridge
// keep track of incomplete packets, and use the workarounds of package iplayer. Call SetStack before
// the first call of Receive.
func (r *receiver) SetStack(st *stack.Stack, ip *iplayer.Wrapper) {
	r.gvisor.stack = st
	r.gvisor.ip = ip
	r.gvisor.incomplete.init(st.Clock())
}
