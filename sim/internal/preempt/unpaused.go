package preempt

import "time"

// A line polls once it has had more than pollStreak visits in a row, on average less than pollGap apart.
const (
	pollStreak = 100
	pollGap    = time.Microsecond
)

// A streak counts the visits of a site during which virtual time has all but stood still.
type streak struct {
	length uint64
	visits uint64        // of the site, at the latest call of mayPause
	time   time.Duration // of that call
}

// PauseOnlyPolls makes the seed delay a line only while it polls. Without any delay, a loop that
// waits for a timer would stop virtual time. clock returns the virtual time minus all delays so far.
//
//go:norace
func (s *Schedule) PauseOnlyPolls(clock func() time.Duration) { s.pollClock = clock }

// mayPause reports whether the seed may delay the latest visit of a site. It reads the clock, which
// is too slow for every visit.
//
//go:norace
func (s *Schedule) mayPause(at *site) bool {
	if s.pollClock == nil {
		return true
	}
	before, now := at.streak, s.pollClock()
	at.streak = streak{visits: at.visits, time: now}
	if visits := at.visits - before.visits; now-before.time < time.Duration(visits)*pollGap {
		at.streak.length = before.length + visits
	}
	return at.streak.length > pollStreak
}
