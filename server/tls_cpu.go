package server

import (
	"container/list"
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/sched"
)

// A stage is how far a handshake has come. A later stage gets a CPU first, so that no work is
// wasted.
type stage uint8

const (
	fresh    stage = iota // it has yet to process a ClientHello
	begun                 // it returns from a callback
	answered              // it is past its signature
	numStages
)

const (
	// maxComputation is when a handshake loses its slot, because its key probably waits for a
	// remote signer.
	maxComputation = 20 * time.Millisecond

	// The CPUs are overloaded if a handshake has waited for overloadTime, or has given up within
	// the last overloadTime.
	overloadTime = 2 * time.Second
)

// cpuSlots is a semaphore for the handshakes that compute. Without it, a loop would wait for a CPU
// behind thousands of them. It is safe for concurrent use.
type cpuSlots struct {
	yield func() // lets other goroutines run

	mu       sync.Mutex
	free     int
	waiting  [numStages]list.List // of cpuWaiter, the oldest first
	gaveUpAt time.Time
}

type cpuWaiter struct {
	since   time.Time
	granted chan struct{}
}

// newCPUSlots leaves a CPU to each loop, but takes at least half of the CPUs.
func newCPUSlots(loops int) *cpuSlots {
	cpus := runtime.GOMAXPROCS(0)
	return &cpuSlots{yield: new(sched.Yielder).Yield, free: max(cpus-loops, cpus/2, 1)}
}

// acquire waits for a slot. It fails if ctx has ended, even if a slot is free.
func (s *cpuSlots) acquire(ctx context.Context, at stage) error {
	w := cpuWaiter{since: time.Now(), granted: make(chan struct{})}
	s.mu.Lock()
	place := s.waiting[at].PushBack(w)
	s.grant()
	s.mu.Unlock()
	select {
	case <-w.granted:
	case <-ctx.Done():
	}
	if ctx.Err() == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-w.granted:
		s.free++
		s.grant()
	default:
		s.waiting[at].Remove(place)
		s.gaveUpAt = time.Now()
	}
	return context.Cause(ctx)
}

func (s *cpuSlots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free++
	s.grant()
}

// grant hands out the free slots. s.mu is held.
func (s *cpuSlots) grant() {
	for _, at := range [...]stage{answered, begun, fresh} {
		for waiting := &s.waiting[at]; s.free > 0 && waiting.Len() > 0; s.free-- {
			next := waiting.Front()
			if at != answered && s.isOverloaded(next.Value.(cpuWaiter)) {
				next = waiting.Back() // the oldest would leave before its handshake ends
			}
			close(waiting.Remove(next).(cpuWaiter).granted)
		}
	}
}

func (s *cpuSlots) isOverloaded(oldest cpuWaiter) bool {
	return time.Since(oldest.since) >= overloadTime || time.Since(s.gaveUpAt) < overloadTime
}

// A cpuSlot is the slot of one handshake, which has it for at most maxComputation at a time.
type cpuSlot struct {
	slots *cpuSlots
	lease *time.Timer
}

// acquire waits for the slot. A fresh handshake then yields once. On a single P, the handshakes of
// a burst would otherwise run back to back, each finding the slot free, and the loop would wait for
// all of them.
func (s *cpuSlot) acquire(ctx context.Context, at stage) error {
	if err := s.slots.acquire(ctx, at); err != nil {
		return err
	}
	s.lease = time.AfterFunc(maxComputation, s.slots.release)
	if at == fresh {
		s.slots.yield()
	}
	return nil
}

// release does nothing if the handshake has no slot.
func (s *cpuSlot) release() {
	if s.lease != nil && s.lease.Stop() {
		s.slots.release()
	}
}
