package bridge

import (
	"bytes"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// filteredWindow is the least number of bytes in flight for which ACKs are filtered.
const filteredWindow = 512 << 10

// ackFilter is the ACK that was checked last: its connection and number.
type ackFilter struct {
	id     stack.TransportEndpointID
	number uint32
}

// supersedes is an ACK filter (RFC 3449, section 5.2.1). It reports whether gVisor need not see the current packet:
// the packet is an ACK, and the next one in the burst acknowledges the same bytes or more, also selectively.
// The first of several ACKs with one number is always delivered: TCP counts only those after it as duplicates.
//
// After a loss the peer acknowledges each segment that arrives, and for each ACK gVisor reads the list of all
// segments in flight: a millisecond for 4 MiB. While it does, more ACKs arrive, and the next burst has them
// side by side. So a loss takes no more CPU time than the recovery lasts on the wire. The filter ignores short
// windows, because their lists are short.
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
	*f = ackFilter{endpointIDOf(h), a.AckNumber()}
	if *f != last {
		return false // the first one with this number
	}
	n, err := offload.Parse(next[0].Data)
	if err != nil || !isPureACK(&n) || n.Payload > len(next[0].Data) || endpointIDOf(&n) != f.id ||
		!bytes.Equal(next[0].Data[:n.L3], chain[0].Data[:h.L3]) || offload.Verify(next[:1]) == offload.Bad {
		return false
	}
	b := header.TCP(next[0].Data[n.L4:n.Payload])
	from, to := seqnum.Value(a.AckNumber()), seqnum.Value(b.AckNumber())
	if to.LessThan(from) || a.WindowSize() != b.WindowSize() {
		return false
	}
	if old[0].Start.LessThan(from) || len(old) > 1 && old[1].Contains(old[0]) {
		return false // a DSACK (RFC 2883): it is reported once
	}
	blocks := header.ParseTCPOptions(b.Options()).SACKBlocks
	if !slices.ContainsFunc(blocks, func(s header.SACKBlock) bool { return to.LessThan(s.End) && to.Size(s.End) >= filteredWindow }) {
		return false
	}
	return !slices.ContainsFunc(old, func(o header.SACKBlock) bool {
		return !o.End.LessThanEq(to) && !slices.ContainsFunc(blocks, func(s header.SACKBlock) bool { return s.Contains(o) })
	})
}

// isPureACK reports whether a packet is a TCP segment that has no payload, and no flag but ACK.
func isPureACK(h *offload.Headers) bool {
	return h.Proto == uint8(header.TCPProtocolNumber) && !h.Fragment && header.TCPFlags(h.TCPFlags) == header.TCPFlagAck && h.Payload == h.Total
}
