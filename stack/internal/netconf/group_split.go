package netconf

import (
	"encoding/binary"
	"slices"

	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A report is an IGMP or MLD message that gVisor wants to send.
type report struct {
	nic stack.NetworkInterface
	to  tcpip.LinkAddress
	pkt *stack.PacketBuffer
	mtu int // in bytes of an IP packet
}

// The offsets in a report of IGMPv3 or MLDv2.
const (
	recordCountOffset = 6
	recordsOffset     = 8
)

// recordSize returns the bytes that each group takes in an IGMPv3 or MLDv2 report, or 0 for any
// other message. All records have the same size, because gVisor lists no sources.
func (r report) recordSize() int {
	const recordHeaderSize = 4
	isIPv4 := r.pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber
	switch kind := payloadOf(r.pkt)[0]; {
	case isIPv4 && kind == uint8(header.IGMPv3MembershipReport):
		return recordHeaderSize + header.IPv4AddressSize
	case !isIPv4 && kind == uint8(header.ICMPv6MulticastListenerV2Report):
		return recordHeaderSize + header.IPv6AddressSize
	}
	return 0
}

// records returns the group records of an IGMPv3 or MLDv2 report, without copying them.
func (r report) records() []byte { return payloadOf(r.pkt)[recordsOffset:] }

// write sends the report, as several reports if it exceeds the MTU (RFC 3376, section 4.2.16;
// RFC 3810, section 5.2.15).
//
// Upstream cause (network/ipv4/igmp.go, network/ipv6/mld.go): Send fills the MTU with records, and
// forgets the report's own header. Proposed fix: Subtract its 8 bytes.
func (r report) write() tcpip.Error {
	size := r.recordSize()
	room := r.mtu - len(r.pkt.NetworkHeader().Slice()) - recordsOffset
	canSplit := 0 < size && size <= room
	if r.pkt.Size() <= r.mtu || !canSplit {
		return r.nic.WritePacketToRemote(r.to, r.pkt)
	}
	for records := range slices.Chunk(r.records(), room/size*size) {
		pkt := r.withRecords(records)
		err := r.nic.WritePacketToRemote(r.to, pkt)
		pkt.DecRef()
		if err != nil {
			return err
		}
	}
	return nil
}

// withRecords returns a copy of the report's packet that has other records. The caller owns the copy.
func (r report) withRecords(records []byte) *stack.PacketBuffer {
	headers := slices.Clone(r.pkt.NetworkHeader().Slice())
	message := slices.Concat(payloadOf(r.pkt)[:recordsOffset], records)
	binary.BigEndian.PutUint16(message[recordCountOffset:], uint16(len(records)/r.recordSize()))
	completeReport(headers, message)
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{
		ReserveHeaderBytes: r.pkt.ReservedHeaderBytes(),
		Payload:            buffer.MakeWithData(message),
	})
	pkt.NetworkProtocolNumber = r.pkt.NetworkProtocolNumber
	copy(pkt.NetworkHeader().Push(len(headers)), headers)
	return pkt
}

// completeReport sets the length and the checksums in a report's IP headers and message.
func completeReport(headers, message []byte) {
	length := len(headers) + len(message)
	if header.IPVersion(headers) == header.IPv4Version {
		ip := header.IPv4(headers)
		ip.SetTotalLength(uint16(length))
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
		header.IGMP(message).SetChecksum(header.IGMPCalculateChecksum(message))
		return
	}
	ip := header.IPv6(headers)
	ip.SetPayloadLength(uint16(length - header.IPv6MinimumSize))
	params := header.ICMPv6ChecksumParams{Header: message, Src: ip.SourceAddress(), Dst: ip.DestinationAddress()}
	header.ICMPv6(message).SetChecksum(header.ICMPv6Checksum(params))
}
