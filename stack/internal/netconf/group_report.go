package netconf

import (
	"bytes"
	"cmp"
	"slices"

	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// reports sorts the membership reports of a simulated host (IGMP and MLD). gVisor writes them in
// the order of a Go map, which differs from run to run.
//
// Upstream cause: network/internal/ip/generic_multicast_protocol.go iterates over the map
// memberships, and SetForwardingDefaultAndAllNICs iterates over the map nics. Proposed fix: Sort
// the keys.
type reports struct{ held []report }

// isReport reports whether a packet is an IGMP or MLD message.
func isReport(pkt *stack.PacketBuffer) bool {
	ip := pkt.NetworkHeader().Slice()
	if pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber {
		return header.IPv4(ip).Protocol() == uint8(header.IGMPProtocolNumber)
	}
	// MLD messages are the only ICMPv6 messages with a hop-by-hop header.
	return pkt.NetworkProtocolNumber == header.IPv6ProtocolNumber &&
		header.IPv6(ip).NextHeader() == uint8(header.IPv6HopByHopOptionsExtHdrIdentifier)
}

// hold keeps a report until the next call of send. The map also decides which groups share a
// packet, so hold joins the packets of a long report, and send splits them again after sorting.
func (r *reports) hold(next report) {
	if n := len(r.held); n > 0 && next.continues(r.held[n-1]) {
		r.held[n-1].pkt.Data().AppendView(buffer.NewViewWithData(next.records()))
		return
	}
	next.pkt.IncRef()
	r.held = append(r.held, next)
}

// continues reports whether r has records for which the previous report had no room.
func (r report) continues(previous report) bool {
	size := r.recordSize()
	isSameKind := r.nic.ID() == previous.nic.ID() && size > 0 && size == previous.recordSize()
	return isSameKind && previous.pkt.Size()+size > previous.mtu
}

// send sends the held reports, in an order that depends only on their content.
func (r *reports) send() {
	if len(r.held) == 0 {
		return
	}
	// gVisor has assigned the IPv4 IDs in its random order, so they are reassigned in the sorted
	// order.
	var ids []uint16
	for _, m := range r.held {
		m.sortRecords()
		if m.pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber {
			ids = append(ids, header.IPv4(m.pkt.NetworkHeader().Slice()).ID())
		}
	}
	slices.SortStableFunc(r.held, func(a, b report) int {
		return cmp.Or(
			cmp.Compare(a.nic.ID(), b.nic.ID()),
			cmp.Compare(a.to, b.to),
			bytes.Compare(payloadOf(a.pkt), payloadOf(b.pkt)),
		)
	})
	for _, m := range r.held {
		if m.pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber {
			ip := header.IPv4(m.pkt.NetworkHeader().Slice())
			ip.SetID(ids[0])
			ip.SetChecksum(0)
			ip.SetChecksum(^ip.CalculateChecksum())
			ids = ids[1:]
		}
		m.write()
		m.pkt.DecRef()
	}
	clear(r.held)
	r.held = r.held[:0]
}

// payloadOf returns a packet's payload, without copying it.
func payloadOf(pkt *stack.PacketBuffer) []byte {
	b, _ := pkt.Data().PullUp(pkt.Data().Size())
	return b
}

// sortRecords sorts the groups of an IGMPv3 or MLDv2 report. The checksum stays valid, because it
// does not depend on the order of words.
func (r report) sortRecords() {
	size := r.recordSize()
	if size == 0 {
		return
	}
	records := slices.SortedFunc(slices.Chunk(r.records(), size), bytes.Compare)
	copy(r.records(), slices.Concat(records...))
}
