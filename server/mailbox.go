package server

import (
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/fifo"
	"github.com/ringtail-net/ringtail/internal/base/friend"
)

// A mailbox lets other goroutines run functions on a loop, and wake its connections. The loop takes
// its mail in small steps, so a broadcast neither delays requests nor needs a buffer for every
// client at once.
type mailbox struct {
	lib     *api.LibOS
	ready   chan struct{} // for a loop that no longer waits for completions
	hasMail atomic.Bool

	mu                    sync.Mutex
	posted                fifo.Queue[func()]
	firstWoken, lastWoken *Conn // linked by Conn.nextWoken, so that a wake allocates nothing
}

// post makes the loop call f. Any goroutine may call it.
func (m *mailbox) post(f func()) {
	m.mu.Lock()
	m.posted.Push(f)
	m.unlockAndSignal()
}

// postWake makes the loop wake c, which must not be in the mailbox. Any goroutine may call it.
func (m *mailbox) postWake(c *Conn) {
	m.mu.Lock()
	if m.firstWoken == nil {
		m.firstWoken = c
	} else {
		m.lastWoken.nextWoken = c
	}
	m.lastWoken = c
	m.unlockAndSignal()
}

func (m *mailbox) unlockAndSignal() {
	isFirst := !m.hasMail.Load()
	if isFirst {
		m.hasMail.Store(true)
	}
	m.mu.Unlock()
	if isFirst {
		friend.Of(m.lib.Net()).Interrupt()
		select {
		case m.ready <- struct{}{}:
		default:
		}
	}
}

// runSome handles the oldest mail.
func (m *mailbox) runSome() {
	if m.hasMail.Load() {
		m.runPosted()
		m.runWakes()
	}
}

// runPosted takes one function at a time, so that none is lost if a function ends the goroutine.
func (m *mailbox) runPosted() {
	for range stepSize {
		m.mu.Lock()
		if m.posted.Len() == 0 {
			m.mu.Unlock()
			return
		}
		f := m.posted.Items()[0]
		m.posted.Drop(1)
		m.mu.Unlock()
		f()
	}
}

func (m *mailbox) runWakes() {
	woken := make([]*Conn, 0, stepSize)
	m.mu.Lock()
	for c := m.firstWoken; c != nil && len(woken) < stepSize; c = m.firstWoken {
		m.firstWoken, c.nextWoken = c.nextWoken, nil
		woken = append(woken, c)
	}
	m.hasMail.Store(m.firstWoken != nil || m.posted.Len() > 0)
	m.mu.Unlock()
	for _, c := range woken {
		if c.phase < closing {
			c.dispatch.isWoken = true
			c.advance()
		}
	}
}

// wait waits for mail, and handles some of it.
func (m *mailbox) wait() {
	for !m.hasMail.Load() {
		<-m.ready
	}
	m.runSome()
}
