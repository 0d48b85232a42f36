package sched

import "time"

// Sleeping and being woken costs more than polling during a short exchange. But polling that finds
// nothing takes CPU time from other threads, and on a machine with one CPU from the peer itself.
const (
	// PollTime is how long a receiver polls before it sleeps, if its Streak is long.
	PollTime = 25 * time.Microsecond
	// ShortWait is the longest wait of which polling would have saved most.
	ShortWait = 60 * time.Microsecond
	// LongStreak is the number of short waits in a row after which polling begins.
	LongStreak = 4
)

// A Streak counts how many of a receiver's last waits for packets were short. The zero value has
// seen none.
type Streak int

// Waited records the length of a wait that has ended.
func (s *Streak) Waited(d time.Duration) {
	*s = min(*s+1, LongStreak)
	if d > ShortWait {
		*s = 0
	}
}

// IsLong reports whether polling for PollTime will probably find the next packet.
func (s Streak) IsLong() bool { return s == LongStreak }
