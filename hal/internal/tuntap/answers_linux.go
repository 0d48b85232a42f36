package tuntap

import (
	"sync"
	"sync/atomic"
)

// maxAnswers bounds the memory for a host that sends but does not receive. A host repeats a
// request that gets no answer.
const maxAnswers = 4096

// answers carries the responses to a host's ARP and NDP requests from a TUN's transmit queue to its
// receive queue. The descriptor does not report them, so the queue has to notify its user.
type answers struct {
	notify  func()
	waiting atomic.Bool // frames is not empty; this spares each packet the lock

	mu     sync.Mutex
	frames [][]byte
}

// add queues a frame, and reports whether there was room for it. The caller then calls announce.
func (a *answers) add(frame []byte) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.frames) == maxAnswers {
		return false
	}
	a.frames = append(a.frames, frame)
	a.waiting.Store(true)
	return true
}

// announce wakes the receiver if frames are queued. The caller must hold no lock.
func (a *answers) announce() {
	if a.waiting.Load() {
		a.notify()
	}
}

// take returns the oldest frame, or nil. Only the receive queue calls it.
func (a *answers) take() []byte {
	if !a.waiting.Load() {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	frame := a.frames[0]
	if a.frames = a.frames[1:]; len(a.frames) == 0 {
		a.frames = nil
		a.waiting.Store(false)
	}
	return frame
}
