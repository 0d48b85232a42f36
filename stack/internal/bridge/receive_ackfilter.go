package bridge

import (
	"bytes"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// filteredWindow is the minimum number of bytes in flight for which ACKs are filtered.
const filteredWindow = 512 << 10

// An ackFilter remembers the connection and the acknowledgement number of the last ACK that it has
// checked.
type ackFilter struct {
	id     stack.TransportEndpointID
	number uint32
}

// supersedes is an ACK filter (RFC 3449, section 5.2.1). It reports whether gVisor need not see the
// current packet, because the packet is an ACK and the next packet of the burst acknowledges at
// least the same bytes, both cumulatively and selectively. The first of several ACKs with one
// number is always delivered, because TCP counts only the later ones as duplicates.
//
// After a loss the peer acknowledges each segment that arrives, and for each ACK gVisor scans the
// list of all segments in flight, which takes a millisecond for 4 MiB. Meanwhile more ACKs arrive,
// so they are adjacent in the next burst. With the filter, a loss therefore takes no more CPU time
// than the recovery lasts on the wire. The filter ignores small windows, whose lists are short.
//
// Upstream cause (snd.go): With SACK, every ACK calls SetPipe. That function walks the write list
// in steps of one MSS, and searches the SACK blocks twice per step. Proposed fix: Keep counters of
// the segments in flight, like sacked_out, lost_out and retrans_out in Linux.
func (f *ackFilter) supersedes(next []hal.Frame, chain []hal.Frame, h *offload.Headers) bool {
	if len(next) == 0 || !isPureACK(h) || h.Payload > len(chain[0].Data) {
		return false
	}
	a := header.TCP(chain[0].Data[h.L4:h.Payload])
	old := header.ParseTCPOptions(a.Options()).SACKBlocks
	if len(old) == 0 {
		return false
	}
	last := *f
	*f = ackFilter{gv.ReceivedID(h), a.AckNumber()}
	if *f != last {
		return false // the first ACK with this acknowledgement number is always delivered
	}
	n, err := offload.Parse(next[0].Data)
	if err != nil || !isPureACK(&n) || n.Payload > len(next[0].Data) || gv.ReceivedID(&n) != f.id {
		return false
	}
	sameLinkHeader := bytes.Equal(next[0].Data[:n.L3], chain[0].Data[:h.L3])
	if !sameLinkHeader || offload.Verify(next[:1]) == offload.Bad {
		return false
	}
	b := header.TCP(next[0].Data[n.L4:n.Payload])
	from, to := seqnum.Value(a.AckNumber()), seqnum.Value(b.AckNumber())
	if to.LessThan(from) || a.WindowSize() != b.WindowSize() {
		return false
	}
	isDSACK := old[0].Start.LessThan(from) || (len(old) > 1 && old[1].Contains(old[0]))
	if isDSACK {
		return false // the peer sends a DSACK only once (RFC 2883)
	}
	blocks := header.ParseTCPOptions(b.Options()).SACKBlocks
	isLargeWindow := slices.ContainsFunc(blocks, func(s header.SACKBlock) bool {
		return to.LessThan(s.End) && to.Size(s.End) >= filteredWindow
	})
	if !isLargeWindow {
		return false
	}
	for _, o := range old {
		isRepeated := slices.ContainsFunc(blocks, func(s header.SACKBlock) bool { return s.Contains(o) })
		if !o.End.LessThanEq(to) && !isRepeated {
			return false
		}
	}
	return true
}

// isPureACK reports whether a packet is a TCP segment that has no payload, and no flag but ACK.
func isPureACK(h *offload.Headers) bool {
	isTCP := h.Proto == uint8(header.TCPProtocolNumber) && !h.Fragment
	return isTCP && header.TCPFlags(h.TCPFlags) == header.TCPFlagAck && h.Payload == h.Total
}
