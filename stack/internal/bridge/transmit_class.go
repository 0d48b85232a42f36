package bridge

import (
	"hash/crc32"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A class identifies the share and the bucket in which a packet waits for a full device.
type class struct {
	share  int
	bucket int
}

// linkBuckets is how many buckets of shareReplies are reserved for ARP and neighbor discovery. A
// flood from forged addresses fills all other buckets, and a router that gets no ARP reply stops
// delivering the packets of every connection.
const linkBuckets = 8

// classify returns the share and the bucket of a packet, or false if the packet belongs in the
// backlog. It reads the packet's bytes, because the frames of other cores carry no metadata. For
// unpaced, see [Bridge.write].
func (t *transmitter) classify(pkt *stack.PacketBuffer, unpaced bool) (c class, isShared bool) {
	frame := t.copyPrefix(pkt)
	var h offload.Headers
	isValid := h.Parse(frame) == nil
	hash := addressHash(&h, frame)
	mayBeReply := isValid && !pkt.NetworkPacketInfo.IsForwardedPacket
	switch {
	case mayBeReply && isLinkReply(&h, frame):
		return class{shareReplies, perturb(hash, t.now()) % linkBuckets}, true
	case mayBeReply && (isTCPReply(&h, frame) || isICMPReply(&h)):
		return class{shareReplies, linkBuckets + perturb(hash, t.now())%(buckets-linkBuckets)}, true
	case unpaced || (isValid && onlyAcknowledges(&h, pkt.Size())):
		return class{shareUnpaced, hash % buckets}, true
	}
	return class{}, false
}

// copyPrefix returns the first bytes of a packet, whose headers may be spread over several views.
// The result is valid until the next call.
func (t *transmitter) copyPrefix(pkt *stack.PacketBuffer) []byte {
	var views [4][]byte
	n := 0
	for _, piece := range pieces(views[:0], pkt) {
		n += copy(t.prefix[n:], piece)
	}
	return t.prefix[:n]
}

// addressHash hashes the IP addresses of a packet, or else its destination MAC address. Ports are
// left out, so that a peer cannot claim more buckets by using more ports. The hash needs no secret,
// because a peer that can choose its address can fill every bucket anyway.
func addressHash(h *offload.Headers, frame []byte) int {
	addresses := frame[:min(len(frame), len(hal.MAC{}))]
	switch {
	case h.Proto == uint8(header.ICMPv6ProtocolNumber) && h.ICMPType == uint8(header.ICMPv6NeighborSolicit):
		addresses = hal.Broadcast[:] // as for ARP requests, so that a scan fills only one bucket
	case h.Version == 4 && len(frame) >= h.L3+header.IPv4MinimumSize:
		addresses = frame[h.L3+12 : h.L3+header.IPv4MinimumSize]
	case h.Version == 6 && len(frame) >= h.L3+header.IPv6MinimumSize:
		addresses = frame[h.L3+8 : h.L3+header.IPv6MinimumSize]
	}
	return int(crc32.ChecksumIEEE(addresses) >> 16)
}

// perturb mixes the time into a hash, so that a peer whose replies share a bucket with a flood has
// another bucket when it retransmits. The order of replies does not matter.
func perturb(hash int, now int64) int {
	const goldenRatio = 0x9e3779b97f4a7c15
	period := uint64(now / int64(maxQueueDelay))
	x := (uint64(hash)<<32 ^ period) * goldenRatio
	x = (x ^ x>>32) * goldenRatio
	return int(x >> 48)
}

// isLinkReply reports whether a packet is an ARP reply or a neighbor advertisement.
func isLinkReply(h *offload.Headers, frame []byte) bool {
	if h.EtherType == uint16(header.ARPProtocolNumber) {
		arp := header.ARP(frame[h.L3:])
		return arp.IsValid() && arp.Op() == header.ARPReply
	}
	return h.Proto == uint8(header.ICMPv6ProtocolNumber) && h.ICMPType == uint8(header.ICMPv6NeighborAdvert)
}

// isTCPReply reports whether a packet is a SYN-ACK, or a reset that answers a segment without a
// connection. Such a reset has either no ACK flag or the sequence number zero (RFC 9293, section
// 3.10.7.1), unlike the reset with which this host aborts a connection.
func isTCPReply(h *offload.Headers, frame []byte) bool {
	if h.Proto != uint8(header.TCPProtocolNumber) || h.Fragment {
		return false
	}
	flags := header.TCPFlags(h.TCPFlags)
	if flags.Contains(header.TCPFlagRst) {
		return !flags.Contains(header.TCPFlagAck) || header.TCP(frame[h.L4:]).SequenceNumber() == 0
	}
	return flags.Contains(header.TCPFlagSyn | header.TCPFlagAck)
}

// isICMPReply reports whether a packet is an echo reply or an ICMP error. Every fragment of an ICMP
// message counts as a reply, because only the first fragment has the type.
func isICMPReply(h *offload.Headers) bool {
	switch h.Proto {
	case uint8(header.ICMPv4ProtocolNumber):
		return h.Fragment || h.ICMPType != uint8(header.ICMPv4Echo)
	case uint8(header.ICMPv6ProtocolNumber):
		kind := header.ICMPv6Type(h.ICMPType)
		return h.Fragment || kind.IsErrorType() || kind == header.ICMPv6EchoReply
	}
	return false
}

// onlyAcknowledges reports whether a packet of size bytes is a TCP segment that only acknowledges. A
// connected peer can provoke any number of these.
func onlyAcknowledges(h *offload.Headers, size int) bool {
	const control = header.TCPFlagSyn | header.TCPFlagFin | header.TCPFlagRst
	isTCP := h.Proto == uint8(header.TCPProtocolNumber) && !h.Fragment
	return isTCP && size == h.Payload && !header.TCPFlags(h.TCPFlags).Intersects(control)
}
