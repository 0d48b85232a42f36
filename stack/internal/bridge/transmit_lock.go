package bridge

import "sync"

// An optionalMutex is a mutex that does nothing while it is off.
type optionalMutex struct {
	off bool
	mu  sync.Mutex
}

func (m *optionalMutex) Lock() {
	if !m.off {
		m.set(true)
	}
}

func (m *optionalMutex) Unlock() {
	if !m.off {
		m.set(false)
	}
}

// set is a function of its own so that Lock and Unlock are inlined.
func (m *optionalMutex) set(locked bool) {
	if locked {
		m.mu.Lock()
	} else {
		m.mu.Unlock()
	}
}

// Share ends the promise of Options.Serial, so that the bridge takes its lock from now on. The
// owner must call Share before another goroutine can make gVisor write.
func (t *transmitter) Share() {
	if t.mu.off { // once it is on, other goroutines read the field, so it is not written again
		t.mu.off = false
	}
}
