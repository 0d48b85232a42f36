package overload

import (
	"cmp"
	"time"
)

// floodFrames is how many frames that are for no socket tell a flood from a burst.
const floodFrames = 1024

// A backlog describes the turns since the core has last processed all frames.
type backlog struct {
	// unserved counts the frames that were for no socket, up to floodFrames. Four other frames
	// cancel one of them, so that the handshakes of real clients never add up to a flood.
	unserved int

	exists     bool  // the last turn has left frames
	turnAt     int64 // when that turn began
	waited     bool  // the program has run after that turn
	wasTooLate bool  // the program has exceeded MaxResponseTime
}

// add records a turn that has left frames.
func (b *backlog) add(t Turn, now, maxResponseTime int64) {
	switch {
	case !b.exists:
	case b.waited && now-b.turnAt > maxResponseTime:
		b.wasTooLate = true
		b.unserved = 0 // the program is far from starving, so a new burst may begin
	default:
		b.unserved += (t.Frames - t.Served) - t.Served/4
		b.unserved = min(max(b.unserved, 0), floodFrames)
	}
	b.exists = true
	b.turnAt = now
	b.waited = false
}

// allowsReadAhead has a limit below floodFrames, because each burst of requests takes a flood below
// floodFrames for a moment.
func (b *backlog) allowsReadAhead() bool { return !b.wasTooLate && b.unserved < floodFrames*3/4 }

func (p *Policy) maxResponseTime() int64 { return cmp.Or(p.MaxResponseTime, int64(time.Millisecond)) }

// Waits records that the core lets the program run before it receives again.
func (p *Policy) Waits() { p.backlog.waited = true }

// Emptied records that reading ahead has emptied the device, so its frames were no flood.
func (p *Policy) Emptied() { p.backlog.unserved = 0 }

// MayKeepWaiting reports whether the frames that the last turn has left may wait for another round
// of responses, if the core reads ahead again.
func (p *Policy) MayKeepWaiting(now int64) bool {
	b := &p.backlog
	return b.exists && b.allowsReadAhead() && now-b.turnAt < p.maxResponseTime()/2
}
