package netconf

import (
	"bytes"
	"cmp"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip"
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

// A report is a packet that is held back, to be sorted among the other reports of the same turn.
type report struct {
	nic stack.NetworkInterface
	to  tcpip.LinkAddress
	pkt *stack.PacketBuffer
}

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

// hold keeps a reference to a report until the next call of send.
func (r *reports) hold(nic stack.NetworkInterface, to tcpip.LinkAddress, pkt *stack.PacketBuffer) {
	sortRecords(pkt)
	r.held = append(r.held, report{nic, to, pkt.IncRef()})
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
		m.nic.WritePacketToRemote(m.to, m.pkt)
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

// sortRecords sorts the groups of an IGMPv3 or MLDv2 report. All records have the same
// length, because gVisor lists no sources. The checksum stays valid, because it does not
// depend on the order of words.
func sortRecords(pkt *stack.PacketBuffer) {
	const headerLen = 8 // in both protocols
	b := payloadOf(pkt)
	if len(b) < headerLen {
		return
	}
	var size int // the length of a record
	switch {
	case pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber && b[0] == uint8(header.IGMPv3MembershipReport):
		size = 8
	case pkt.NetworkProtocolNumber == header.IPv6ProtocolNumber && b[0] == uint8(header.ICMPv6MulticastListenerV2Report):
		size = 20
	default:
		return
	}
	records := slices.Collect(slices.Chunk(bytes.Clone(b[headerLen:]), size))
	slices.SortFunc(records, bytes.Compare)
	copy(b[headerLen:], slices.Concat(records...))
}
