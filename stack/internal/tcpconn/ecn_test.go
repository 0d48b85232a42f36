package tcpconn

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// The marks and losses of one window reduce it once (RFC 3168, section 6.1.2), and only a loss causes a retransmission. The undo
// of a needless recovery does not take back the response to a mark.
func TestWindowIsReducedOnce(t *testing.T) {
	const mss, window = 1448, congestion.InitialWindow * 1448
	within := func(from, to uint32) func(*Segment) bool {
		return func(s *Segment) bool { return s.ECN != NotECT && s.Len > 0 && from*mss <= s.Seq && s.Seq < to*mss }
	}
	for _, c := range []struct {
		name, congestion    string
		marks, drops        func(*Segment) bool
		stalls              bool
		threshold           int
		retransmits, undone uint64
	}{
		{name: "all marked", congestion: "reno", marks: within(0, 10), threshold: window / 2},
		{name: "CUBIC", congestion: "cubic", marks: within(0, 10), threshold: window * 7 / 10},
		{name: "BBR", congestion: "bbr", marks: within(0, 10), threshold: congestion.NoThreshold},
		{name: "a mark and a loss", congestion: "reno", marks: within(0, 1), drops: within(4, 5), threshold: window / 2, retransmits: 1},
		// Two SACKs enlarge the window before the loss is found.
		{name: "a loss and a mark", congestion: "reno", marks: within(8, 9), drops: within(0, 1), threshold: window/2 + mss, retransmits: 1},
		{name: "a needless timeout", congestion: "reno", marks: within(0, 1), stalls: true, threshold: window / 2, undone: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := transfer(t, 1, window, Handshake{SACK: true, Timestamps: true, ECN: true, Congestion: c.congestion})
			a, b := m.hosts[0], m.hosts[1]
			if a.marks, a.drops = c.marks, c.drops; c.stalls {
				a.heldUntil = m.now + int64(400*time.Millisecond)
			}
			m.run(time.Hour)
			s := a.Stats()
			if max(s.Threshold-c.threshold, c.threshold-s.Threshold) > 100 || !c.stalls && s.Retransmits != c.retransmits ||
				a.totals.Undone != c.undone {
				t.Errorf("want a threshold of %d, %d retransmissions and %d undone: %+v, %d undone", c.threshold, c.retransmits, c.undone, s, a.totals.Undone)
			}
			if s := b.Stats(); !s.ECN || s.CEMarks == 0 {
				t.Errorf("the receiver reports %+v", s)
			}
		})
	}
}

// A queue that marks stays short and busy, and loses nothing.
func TestMarksKeepQueueShort(t *testing.T) {
	m := transfer(t, 1, 8<<20, Handshake{SACK: true, Timestamps: true, ECN: true, Congestion: "cubic"})
	a := m.hosts[0]
	a.queue = 200
	longest := 0
	a.marks = func(*Segment) bool {
		if a.transmitter == nil {
			return false
		}
		if m.elapsed() > 200*time.Millisecond { // after slow start
			longest = max(longest, len(a.queued))
		}
		return len(a.queued) > 40
	}
	m.run(time.Hour)
	if took := m.hosts[1].eofAt; a.Stats().Retransmits > 0 || longest > 60 || took > 800*time.Millisecond {
		t.Errorf("the transfer took %v, with up to %d queued frames: %+v", took, longest, a.Stats())
	}
}
