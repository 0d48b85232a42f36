package hal

import (
	"runtime"
	"time"
)

// lookerSleeper polls [Looker] queues, with pauses that the queues choose. Wake and Close do not end a pause, so they
// may take effect late, by a millisecond at most.
type lookerSleeper struct{ *chanSleeper }

func newSleeperWithoutFDs(w waitSet) Sleeper {
	s := newChanSleeper(w)
	if len(w.lookers) > 0 && !w.rxByCaller {
		return lookerSleeper{s}
	}
	return s
}

func (s lookerSleeper) Wait(deadline time.Time) error {
	for {
		select {
		case <-s.wakes: // also by Close
			if !s.closed.Load() {
				return nil
			}
		default:
		}
		if s.closed.Load() {
			return ErrClosed
		}
		ready, interval := s.poll()
		at := s.nextDue(deadline)
		if ready || !at.IsZero() && !time.Now().Before(at) {
			return nil
		}
		backlog := s.txPolled && s.writable.Load()
		if backlog {
			interval = min(interval, minPollInterval)
		}
		if s.sleep(interval, at); backlog {
			return nil
		}
	}
}

// poll polls every queue, and returns after which time to poll again.
func (s lookerSleeper) poll() (ready bool, interval time.Duration) {
	interval = maxPollInterval
	for _, l := range s.lookers {
		r, again := l.Look()
		ready, interval = ready || r, min(interval, again)
	}
	return ready, interval
}

// sleep pauses for interval, but not beyond at. A zero at is no limit.
func (s lookerSleeper) sleep(interval time.Duration, at time.Time) {
	if interval <= 0 {
		runtime.Gosched()
		return
	}
	if !at.IsZero() {
		interval = min(interval, time.Until(at))
	}
	if interval > 0 {
		pause(interval)
	}
}
