package ringtailtest

import (
	"encoding/binary"
	"time"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// The flags of TCP that a trace looks at.
const fin, syn, rst, ack = 0x01, 0x02, 0x04, 0x10

// A header is what a trace needs of a frame's headers.
type header struct {
	id      packetID
	flags   uint8 // of TCP; for ICMP, the type
	size    int   // of the data
	payload int   // where the data begins in the frame
}

// A packet is what a trace remembers of a frame.
type packet struct {
	header

	// Long data keeps its end too, which has the terminator of a message, or the place of a cut.
	head [40]byte
	tail [16]byte

	sent, arrives   time.Time // arrives is zero until the receiver has the frame
	due             time.Time // when it takes its next step
	harm            string    // why it never arrives intact, or empty
	part            int       // 1 or 2 if the link has cut its segment
	laterACKs       int       // see trace.addACK
	skipped         int       // how many packets right before it the trace has forgotten
	isRetransmitted bool
	isDuplicated    bool
	isReordered     bool
}

// A packetID recognizes a packet on its way. A retransmission has the ID of the original.
type packetID struct {
	flow   flow
	number uint32 // the sequence number of TCP, or else a mix of the fields that tell datagrams apart
}

// A flow is one direction of a connection. Hosts are known by the last byte of their MAC addresses,
// since a test may change their IP addresses.
type flow struct {
	fromPort, toPort uint16
	from, to         byte
	proto            uint8 // zero for a fragment
	isToAll          bool  // a broadcast or a multicast
}

// parse fills in what the headers of a frame say. It reports false for a frame that no program has
// caused, such as ARP, and for one that an earlier fault has garbled.
func (h *header) parse(frame []byte) bool {
	var parsed offload.Headers
	if parsed.Parse(frame) != nil || parsed.Total > len(frame) || parsed.Total < parsed.Payload {
		return false
	}
	h.id.flow = flow{parsed.SrcPort, parsed.DstPort, frame[11], frame[5], parsed.Proto, frame[0]&1 != 0}
	h.size, h.payload = parsed.Total-parsed.Payload, parsed.Payload
	switch {
	case parsed.Fragment:
		h.id.flow.proto, h.id.number = 0, binary.BigEndian.Uint32(frame[parsed.L3+4:]) // the ID and the offset
	case parsed.Proto == iphdr.TCP:
		h.flags, h.id.number = parsed.TCPFlags, binary.BigEndian.Uint32(frame[parsed.L4+4:])
	case parsed.Proto == iphdr.UDP:
		h.id.number = binary.BigEndian.Uint32(frame[parsed.L4+4:]) // the length and the checksum
	case parsed.Proto == iphdr.ICMP:
		h.flags, h.id.number = parsed.ICMPType, binary.BigEndian.Uint32(frame[parsed.L4:])
	default:
		return false
	}
	return true
}

func (h *header) isTCP() bool { return h.id.flow.proto == iphdr.TCP }

func (h *header) isBareACK() bool { return h.isTCP() && h.size == 0 && h.flags&(fin|syn|rst) == 0 }

// endSeq returns the sequence number after a TCP segment, and the unchanged number of any other packet.
func (h *header) endSeq() uint32 {
	switch {
	case !h.isTCP():
		return h.id.number
	case h.flags&(fin|syn) != 0:
		return h.id.number + uint32(h.size) + 1
	}
	return h.id.number + uint32(h.size)
}

// keep copies the header of a frame, and both ends of its data.
func (p *packet) keep(h *header, frame []byte) {
	data := frame[h.payload:][:h.size]
	p.header = *h
	copy(p.head[:], data)
	copy(p.tail[:], data[max(len(data)-len(p.tail), 0):])
}

// suffer records what one set of faults has done to the packet.
func (p *packet) suffer(fate *wrap.Fate) {
	switch {
	case !isHarmful(fate):
		p.due = fate.At
		p.isDuplicated = p.isDuplicated || fate.Twice
		p.isReordered = p.isReordered || fate.Late
	case p.isDuplicated:
		p.isDuplicated = false // its twin is left
	case fate.Lost == wrap.LostInQueue:
		p.harm = "LOST in a full queue"
	case fate.Lost != wrap.Arrives:
		p.harm = "LOST"
	default:
		p.harm = "CORRUPTED"
	}
}
