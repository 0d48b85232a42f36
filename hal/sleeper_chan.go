package hal

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/sched"
)

// chanSleeper waits on channels only. The first Wake sends a token, which ends the present Wait or the next one.
// Further ones do nothing until a Wait has taken the token and cleared woken. None of them is lost, because that
// Wait returns after them.
type chanSleeper struct {
	waitSet
	wakes   chan struct{}
	woken   atomic.Bool // a token is in wakes, is being sent, or is being taken
	closed  atomic.Bool
	once    sync.Once
	timer   *time.Timer // calls Wake. The goroutine in Wait makes it, so that it belongs to that goroutine's bubble
	due     time.Time   // when the timer expires or has expired
	expired atomic.Bool // the timer has called Wake
}

func newChanSleeper(w waitSet) *chanSleeper {
	w.writable, w.poller = new(atomic.Bool), new(sched.Poller)
	s := &chanSleeper{waitSet: w, wakes: make(chan struct{}, 1)}
	s.subscribe(s.Wake)
	return s
}

func (s *chanSleeper) Wake() {
	if !s.woken.Load() && !s.woken.Swap(true) {
		s.wakes <- struct{}{}
	}
}

// takeToken blocks until Wake is called, or has been called.
func (s *chanSleeper) takeToken() {
	<-s.wakes
	s.woken.Store(false)
}

// SetWritable wakes when it is turned on, because a transmit queue may have become writable after the caller
// found it full and before this call. That notification was ignored.
func (s *chanSleeper) SetWritable(on bool) {
	if !s.writable.Swap(on) && on {
		s.Wake()
	}
}

func (s *chanSleeper) Wait(deadline time.Time) error {
	if s.closed.Load() {
		return ErrClosed
	}
	if at := s.nextWake(deadline); !at.IsZero() {
		d := time.Until(at)
		if d <= 0 {
			return nil
		}
		s.wakeAt(at, d)
	}
	s.takeToken()
	if !s.expired.Swap(false) {
		s.pollInterval = 0
	}
	if s.closed.Load() {
		return ErrClosed
	}
	return nil
}

// wakeAt makes the timer call Wake at the time at, or earlier. d is the time until then. The timer keeps running
// after a Wait, so it seldom has to be reset.
func (s *chanSleeper) wakeAt(at time.Time, d time.Duration) {
	switch {
	case s.timer == nil:
		s.timer = time.AfterFunc(d, func() {
			s.expired.Store(true)
			s.Wake()
		})
	case s.due.After(at), !s.due.After(at.Add(-d)):
		s.timer.Reset(d)
	default:
		return
	}
	s.due = at
}

func (s *chanSleeper) Close() error {
	s.once.Do(func() {
		s.unsubscribe()
		s.poller.End()
		s.closed.Store(true)
		s.Wake()
	})
	return nil
}
