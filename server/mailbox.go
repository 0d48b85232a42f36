package server

import (
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
)

// A mailbox lets other goroutines run functions on a loop.
type mailbox struct {
	lib     *api.LibOS
	ready   chan struct{} // for a loop that no longer waits for completions
	hasMail atomic.Bool

	mu     sync.Mutex
	posted []func()
}

// post makes the loop call f. Any goroutine may call it.
func (m *mailbox) post(f func()) {
	m.mu.Lock()
	m.posted = append(m.posted, f)
	isFirst := !m.hasMail.Swap(true)
	m.mu.Unlock()
	if isFirst {
		_, _ = m.lib.Timer(0, 0) // its completion wakes the loop
		select {
		case m.ready <- struct{}{}:
		default:
		}
	}
}

func (m *mailbox) runPosted() {
	if !m.hasMail.Load() {
		return
	}
	m.mu.Lock()
	posted := m.posted
	m.posted = nil
	m.hasMail.Store(false)
	m.mu.Unlock()
	for _, f := range posted {
		f()
	}
}

// wait waits for mail, and runs it. It may also return without any.
func (m *mailbox) wait() {
	<-m.ready
	m.runPosted()
}
