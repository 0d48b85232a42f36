package tcpconn

import "encoding/binary"

// A Segment is a TCP segment without its ports and checksum. It may be longer than the MSS: a GSO packet.
type Segment struct {
	Seq, Ack      uint32
	Flags         Flags
	ECN           Codepoint // of its IP header
	HasTimestamps bool
	Window        uint16
	TSVal, TSEcr  uint32
	Blocks        int // how many of SACK are valid
	SACK          [4]Block
	Syn           SynOptions // only if the flag SYN is set
	IsMTUProbe    bool       // a segment to send is longer than the MSS, and must not be cut

	Len     int      // of the payload, in bytes
	Payload [][]byte // in pieces; of a segment to send, valid until the next call of its Conn: see [Segment.Packet]
	chunks  []*chunk // whose first ones have the pieces of a segment to send
}

// SynOptions are the options that only a SYN has.
type SynOptions struct {
	MSS            uint16 // 0: none
	Scale          uint8
	HasScale, SACK bool
}

// maxScale is the largest window scale (RFC 7323, section 2.3).
const maxScale = 14

// A Block is a range of sequence numbers in a SACK option. End is the first one after it.
type Block struct{ Start, End uint32 }

// Flags are the control bits of a segment.
type Flags uint8

// The flags, with their values in the header.
const (
	FIN Flags = 1 << iota
	SYN
	RST
	PSH
	ACK
	_ // URG
	ECE
	CWR
)

// The lengths of a header, in bytes.
const (
	MinHeaderLen = 20
	MaxHeaderLen = 60

	timestampsLen = 12 // of the option, with its padding (RFC 7323, appendix A)
	blockLen      = 8
)

const (
	optionEnd        = 0
	optionNOP        = 1
	optionMSS        = 2
	optionScale      = 3
	optionMaySACK    = 4
	optionSACK       = 5
	optionTimestamps = 8

	// The first four bytes of these options as they are sent: padding, kind and length.
	timestampsStart = optionNOP<<24 | optionNOP<<16 | optionTimestamps<<8 | 10
	sackStart       = optionNOP<<24 | optionNOP<<16 | optionSACK<<8 | 2
)

// ParseHeader sets all fields but ECN, Len and Payload. h is the whole header, so it has at least MinHeaderLen bytes. An option
// with an impossible length ends the options, as on Linux.
func (s *Segment) ParseHeader(h []byte) {
	be := binary.BigEndian
	fixed := (*[MinHeaderLen]byte)(h)
	s.Seq, s.Ack, s.Flags, s.Window = be.Uint32(fixed[4:]), be.Uint32(fixed[8:]), Flags(fixed[13]), be.Uint16(fixed[14:])
	s.HasTimestamps, s.Blocks, s.Syn = false, 0, SynOptions{}
	if len(h) == MinHeaderLen+timestampsLen && be.Uint32(h[20:24]) == timestampsStart { // RFC 7323, appendix A
		s.HasTimestamps, s.TSVal, s.TSEcr = true, be.Uint32(h[24:28]), be.Uint32(h[28:32])
		return
	}
	for o := h[MinHeaderLen:]; len(o) >= 2 && o[0] != optionEnd; {
		if o[0] == optionNOP {
			o = o[1:]
			continue
		}
		size := int(o[1])
		if size < 2 || size > len(o) {
			return
		}
		switch value := o[2:size]; {
		case o[0] == optionTimestamps && len(value) == 8:
			s.HasTimestamps, s.TSVal, s.TSEcr = true, be.Uint32(value), be.Uint32(value[4:])
		case s.Flags&SYN != 0:
			s.Syn.parse(o[0], value)
		case o[0] == optionSACK && len(value)%blockLen == 0:
			for ; len(value) > 0 && s.Blocks < len(s.SACK); value = value[blockLen:] {
				s.SACK[s.Blocks] = Block{be.Uint32(value), be.Uint32(value[4:])}
				s.Blocks++
			}
		}
		o = o[size:]
	}
}

func (o *SynOptions) parse(kind byte, value []byte) {
	switch {
	case kind == optionMSS && len(value) == 2:
		o.MSS = binary.BigEndian.Uint16(value)
	case kind == optionScale && len(value) == 1:
		o.HasScale, o.Scale = true, min(value[0], maxScale)
	case kind == optionMaySACK && len(value) == 0:
		o.SACK = true
	}
}

// size returns how many bytes the options add to a header. That of SACK fits into the padding of timestamps.
func (o *SynOptions) size(timestamps bool) (n int) {
	if o.MSS != 0 {
		n += 4
	}
	if o.HasScale {
		n += 4
	}
	if o.SACK && !timestamps {
		n += 4
	}
	return n
}

// appendSynOptions appends the options of a SYN in the order of Linux, which middleboxes know.
func (s *Segment) appendSynOptions(b []byte) []byte {
	be := binary.BigEndian
	if s.Syn.MSS != 0 {
		b = be.AppendUint16(append(b, optionMSS, 4), s.Syn.MSS)
	}
	if s.Syn.SACK != s.HasTimestamps {
		b = append(b, optionNOP, optionNOP)
	}
	if s.Syn.SACK {
		b = append(b, optionMaySACK, 2)
	}
	if s.HasTimestamps {
		b = be.AppendUint32(be.AppendUint32(append(b, optionTimestamps, 10), s.TSVal), s.TSEcr)
	}
	if s.Syn.HasScale {
		b = append(b, optionNOP, optionScale, 3, s.Syn.Scale)
	}
	return b
}

// HeaderLen returns how many bytes PutHeader writes.
func (s *Segment) HeaderLen() int {
	n := MinHeaderLen
	if s.HasTimestamps {
		n += timestampsLen
	}
	if s.Blocks > 0 {
		n += 4 + s.Blocks*blockLen
	}
	if s.Flags&SYN != 0 {
		n += s.Syn.size(s.HasTimestamps)
	}
	return n
}

// PutHeader writes the header, with a checksum of 0.
func (s *Segment) PutHeader(h []byte, srcPort, dstPort uint16) {
	be := binary.BigEndian
	fixed, at := (*[MinHeaderLen]byte)(h), MinHeaderLen
	be.PutUint32(fixed[0:], uint32(srcPort)<<16|uint32(dstPort))
	be.PutUint64(fixed[4:], uint64(s.Seq)<<32|uint64(s.Ack))
	be.PutUint64(fixed[12:], uint64(s.HeaderLen()>>2)<<60|uint64(s.Flags)<<48|uint64(s.Window)<<32)
	if s.Flags&SYN != 0 {
		s.appendSynOptions(h[:at])
		return
	}
	if s.HasTimestamps {
		option := (*[timestampsLen]byte)(h[at : at+timestampsLen])
		be.PutUint32(option[0:], timestampsStart)
		be.PutUint64(option[4:], uint64(s.TSVal)<<32|uint64(s.TSEcr))
		at += timestampsLen
	}
	if s.Blocks > 0 {
		be.PutUint32(h[at:], sackStart+uint32(s.Blocks*blockLen))
		for i, b := range s.SACK[:s.Blocks] {
			be.PutUint64(h[at+4+i*blockLen:], uint64(b.Start)<<32|uint64(b.End))
		}
	}
}

// unwrap returns the position with a sequence number that is nearest to another position.
func unwrap(seq uint32, near int64) int64 { return near + int64(int32(seq-uint32(near))) }
