package congestion

import (
	"math"
	"time"
)

// hystart implements HyStart++ (RFC 9406). It ends the first slow start when a queue forms, before
// that queue overflows. An increase of the RTT may only be jitter, so a few rounds of conservative
// slow start come first.
type hystart struct {
	// The minimum RTTs of three rounds, in microseconds. Zero means that there is no sample.
	last     int32 // the previous round
	current  int32 // the current round
	baseline int32 // the round in which conservative slow start began

	samples uint8 // RTT samples in the current round
	rounds  uint8 // completed rounds of conservative slow start
}

// The constants of RFC 9406, section 4.3.
const (
	minRTTRise          = int32(4 * time.Millisecond / time.Microsecond)
	maxRTTRise          = int32(16 * time.Millisecond / time.Microsecond)
	samplesNeeded       = 8
	conservativeDivisor = 4
	conservativeRounds  = 5
)

func (h *hystart) conservative() bool { return h.baseline != 0 }

// done processes an ACK, and reports whether slow start is over.
func (h *hystart) done(a Ack) bool {
	if a.NewRound {
		h.last = h.current
		h.current = 0
		h.samples = 0
		if h.conservative() {
			h.rounds++
			if h.rounds == conservativeRounds {
				*h = hystart{}
				return true
			}
		}
	}
	if a.RTT == 0 {
		return false
	}
	rtt := int32(min(a.RTT.Microseconds()+1, math.MaxInt32))
	if h.current == 0 || rtt < h.current {
		h.current = rtt
	}
	h.samples = min(h.samples+1, samplesNeeded)
	switch {
	case h.samples < samplesNeeded:
	case h.current < h.baseline:
		// The increase was jitter, so slow start resumes.
		h.baseline = 0
		h.rounds = 0
	case !h.conservative() && h.last != 0 && h.current-h.last >= min(max(h.last/8, minRTTRise), maxRTTRise):
		h.baseline = h.current
	}
	return false
}
