package tcpconn

import (
	"cmp"
	"time"
)

// mtuSearch finds the longest segment that a path carries (RFC 4821). The MSS falls at once if the owner reports a smaller path
// MTU, or if the path seems to drop long packets silently. It rises only when a probe is acknowledged: a segment of new bytes
// that is longer than the MSS. All sizes are bytes of payload.
type mtuSearch struct {
	sack, timestamps bool // both ends have agreed on them

	lostProbes  uint8  // how many probes in a row were lost
	longestLost uint16 // the size of the longest of these probes

	agreed   int32 // in the handshake
	limit    int32 // what the known path MTU allows of that
	tooLong  int32 // a size that the path has repeatedly dropped
	forgetAt int64 // when tooLong ceases to count
	probe    span  // that is in flight, or the zero value
}

const (
	// blackHoleRTOs is after how many RTOs without progress the MSS falls. That is at the third timeout in a row.
	blackHoleRTOs = 6
	// The search ends when the MSS is within searchPrecision bytes of a lost probe. It begins again after searchInterval (RFC
	// 4821, section 7.3).
	searchPrecision = 8
	searchInterval  = 10 * time.Minute
	// maxLostProbes is how many probes in a row must be lost before their size counts as too long.
	// A single loss can have any cause (RFC 8899, section 5.1.2).
	maxLostProbes = 3
)

// fallbackMSS are the steps in which the MSS falls (RFC 4821, section 7.2). An outage looks like a black hole, and a whole
// window is then sent again at that size. So there is no smaller step.
var fallbackMSS = [...]int{1024, 512}

// init returns the first MSS.
func (m *mtuSearch) init(h Handshake) (mss int) {
	*m = mtuSearch{sack: h.SACK, timestamps: h.Timestamps}
	m.agreed = m.payloadOf(h.MSS)
	m.limit = min(m.agreed, m.payloadOf(cmp.Or(h.PathMSS, h.MSS)))
	return int(m.limit)
}

// minMSS is the least MSS, as on Linux. With a smaller one a peer could make each byte cost a segment (CVE-2019-11479).
const minMSS = 48

// payloadOf returns how many bytes fit into a segment beside the timestamps. Only segments without payload have SACK blocks.
func (m *mtuSearch) payloadOf(mss int) int32 {
	if mss = min(max(mss, minMSS), maxPacket); m.timestamps {
		mss -= timestampsLen
	}
	return int32(mss)
}

// SetPathMSS sets the longest segment, in bytes with its options, that the MTUs of the interface and of the path allow. Longer
// segments in flight are sent again (RFC 1191, section 6.4). A limit that has risen is tried by a probe.
func (c *Conn) SetPathMSS(mss int) {
	s, m := &c.snd, &c.snd.mtu
	m.limit = min(m.agreed, m.payloadOf(mss))
	if m.probeSize() > m.limit {
		s.abandonProbe()
	}
	s.shrinkMSS(int(m.limit))
}

func (m *mtuSearch) isProbing() bool  { return m.probe.end != 0 }
func (m *mtuSearch) probeSize() int32 { return int32(m.probe.end - m.probe.start) }

// probeFailed records the loss of the probe in flight. The probes of short writes differ in size,
// and a series of losses is evidence only against the longest probe.
func (m *mtuSearch) probeFailed(now int64) {
	m.lostProbes++
	m.longestLost = max(m.longestLost, uint16(m.probeSize()))
	if m.lostProbes < maxLostProbes {
		return
	}
	m.tooLong = int32(m.longestLost)
	m.forgetAt = now + int64(searchInterval)
	m.forgetLostProbes()
}

func (m *mtuSearch) forgetLostProbes() { m.lostProbes, m.longestLost = 0, 0 }

// target returns the size that should be tried next, or mss if there is none. The first probe tries the limit, so one round
// trip undoes a needless fall. Once a size is too long, each further size halves the range.
func (m *mtuSearch) target(mss int, now int64) int {
	switch {
	case now >= m.forgetAt || m.tooLong > m.limit:
		return int(m.limit)
	case int(m.tooLong)-mss <= searchPrecision:
		return mss
	}
	return (mss + int(m.tooLong)) / 2
}

// nextProbe reports whether the next new bytes are sent as a probe. part is empty while the windows have no room for it.
func (s *sender) nextProbe(now int64) (part span, isDue bool) {
	m, p, r := &s.mtu, &s.path, &s.recovery
	if p.MSS >= int(m.limit) || m.isProbing() || r.state != open || r.probeDue || s.board.lost > 0 ||
		s.ecn.cwr != 0 || len(s.board.records.items()) >= maxRecords {
		return span{}, false
	}
	room := min(s.unsent(), p.Window, int(s.edge-s.acked))
	if !m.sack { // only duplicate ACKs would report its loss before a timeout (RFC 4821, section 7.4)
		if room -= duplicateThreshold * p.MSS; s.acked <= r.until {
			return span{}, false
		}
	}
	size := min(m.target(p.MSS, now), room)
	if part = (span{s.next, s.next + int64(size)}); p.InFlight+size > p.Window || part.end > s.edge {
		part.end = part.start
	}
	return part, size > p.MSS
}

// confirmProbe raises the MSS if the probe is acknowledged. The congestion window keeps its bytes (RFC 4821, section 7.6.1).
func (s *sender) confirmProbe() {
	if m := &s.mtu; m.isProbing() && s.acked >= m.probe.end {
		s.board.cut(s.path.MSS) // as the GSO packets in flight were
		s.path.MSS, m.probe = int(m.probeSize()), span{}
		m.forgetLostProbes()
	}
}

// markLost marks a record that is in flight, and returns how many lost bytes are a sign of congestion. A probe that is the only
// loss is none (RFC 4821, section 7.6.2). After other losses, its loss shows nothing about its size (section 7.6.4).
func (s *sender) markLost(number int64) int {
	b, r := &s.board, &s.recovery
	lost := b.at(number)
	if !s.mtu.probe.contains(span{lost.start, lost.end()}) {
		return b.markLost(number)
	}
	if r.state != open || b.lost > 0 {
		return s.abandonProbe()
	}
	s.mtu.probeFailed(lost.sentAt)
	s.abandonProbe()
	return 0
}

// abandonProbe marks the probe as lost, to be sent again in segments of the MSS. It returns how many bytes it has marked.
func (s *sender) abandonProbe() int {
	b := &s.board
	b.cut(s.path.MSS)
	n := b.markSpanLost(s.mtu.probe)
	if r := &s.recovery; !s.mtu.sack {
		r.until = max(r.until, s.mtu.probe.start) // its duplicate ACKs must not begin a recovery
	}
	s.mtu.probe = span{}
	s.countInFlight()
	return n
}

// suspectBlackHole is called when bytes have been marked as lost. It lowers the MSS by a step if the first unacknowledged byte
// is among them, and has waited long (RFC 4821, section 7.7). It goes by time and not by the number of timeouts, because the
// timer never expires while short segments arrive and cause retransmissions of a long one.
func (s *sender) suspectBlackHole(now int64) {
	if now-s.progressAt < blackHoleRTOs*int64(s.path.RTO) || !s.board.isLost(s.board.base) {
		return
	}
	for _, mss := range fallbackMSS {
		if mss = int(s.mtu.payloadOf(mss)); mss < min(s.path.MSS, s.board.lost) {
			s.mtu.forgetAt = now
			s.mtu.forgetLostProbes()
			s.shrinkMSS(mss)
			return
		}
	}
}

// shrinkMSS lowers the MSS if it is larger than mss, and marks the longer segments as lost.
func (s *sender) shrinkMSS(mss int) {
	if mss >= s.path.MSS {
		return
	}
	if s.mtu.isProbing() {
		s.abandonProbe()
	}
	s.board.shrink(mss)
	s.path.MSS = mss
	s.countInFlight()
}
