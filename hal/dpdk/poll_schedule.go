//go:build dpdk && cgo && linux

package dpdk

import "time"

// The kernel makes the shortest pause some 70 µs long. That is twenty round trips over memif, and a
// fast sender fills the port's ring meanwhile. So a queue busy-polls before its first pause while
// packets arrive in quick succession, with the same times as package hal's sleeper on a descriptor.
const (
	busyPollTime = 25 * time.Microsecond
	shortWait    = 60 * time.Microsecond // a queue that is still empty after this time stops busy-polling
	manyBursts   = 4                     // so many bursts with short waits between them start busy-polling
	manyFrames   = 16                    // and so does one burst of this length
)

// A pollSchedule chooses the pauses between the polls of an empty rx queue.
//
// It does not back off when busy-polling finds nothing. Two hosts that exchange messages stop
// pausing only if both busy-poll at the same time, which they would then seldom do.
type pollSchedule struct {
	shortest   time.Duration // the first pause after a burst
	next       time.Duration // the next pause; zero means shortest
	bursts     int           // bursts since the last long wait, up to manyBursts
	emptySince time.Time     // the first empty poll after the last burst; zero until that poll
}

// received records a burst of n frames.
func (s *pollSchedule) received(n int) {
	s.next, s.emptySince = 0, time.Time{}
	s.bursts = min(s.bursts+1, manyBursts)
	if n >= manyFrames {
		s.bursts = manyBursts
	}
}

// pause records that the queue is empty, and returns the time until the next poll.
func (s *pollSchedule) pause(now time.Time) time.Duration {
	if s.emptySince.IsZero() {
		s.emptySince = now
	}
	waited := now.Sub(s.emptySince)
	if waited > shortWait {
		s.bursts = 0
	}
	savesCPU := s.shortest > time.Duration(defaultPollInterval) // the user has asked for longer pauses
	if s.bursts == manyBursts && waited < busyPollTime && !savesCPU {
		return 0
	}
	pause := max(s.next, s.shortest)
	s.next = min(pause+pause/8+1, maxPollInterval) // from 20 µs to 1 ms in some 10 ms of quiet
	return pause
}
