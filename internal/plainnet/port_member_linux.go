package plainnet

import (
	"cmp"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// A member is a socket of the program on a port. It has its own read deadline, and can be closed alone.
type member struct {
	port   *port
	closed atomic.Bool

	datagrams *datagramQueue // nil for TCP
	groups    memberGroups

	mu      sync.Mutex
	timer   *time.Timer
	stopped chan struct{} // closed while the deadline has passed, and when the member is closed
}

// newMember returns a new *sharedListener or *sharedPacketConn. own is the UDP socket of the member's
// core, or nil for the port's first socket. The caller holds the lock of the table.
func (p *port) newMember(own *hostPacketConn, filter optiontable.GroupFilter) any {
	m := &member{port: p, groups: memberGroups{filter: filter}, stopped: make(chan struct{})}
	var shared any = &sharedListener{m}
	if c, ok := p.host.(*hostPacketConn); ok {
		m.datagrams = &datagramQueue{ready: make(chan struct{}, 1)}
		shared = &sharedPacketConn{member: m, hostPacketConn: cmp.Or(own, c), first: c}
	}
	members := append(slices.Clone(*p.members.Load()), m)
	p.members.Store(&members)
	return shared
}

// await returns the next value of c, unless the member is closed, its deadline passes or its port fails.
func await[T any](m *member, c <-chan T) (value T, err error) {
	stopped := m.stopSignal()
	if !isClosed(stopped) {
		select {
		case value = <-c:
			return value, nil
		case <-m.port.ended:
			return value, m.port.err
		case <-stopped:
		}
	}
	return value, m.stopError()
}

// stopSignal returns a channel that is closed when the member is closed or its deadline passes.
func (m *member) stopSignal() chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stopped
}

// stopError returns the error of a call that the stop signal has ended.
func (m *member) stopError() error {
	if m.closed.Load() {
		return net.ErrClosed
	}
	return os.ErrDeadlineExceeded
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// SetReadDeadline bounds pending and future reads or accepts.
func (m *member) SetReadDeadline(t time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed.Load() {
		return net.ErrClosed
	}
	m.stopTimer()
	left := t.Sub(m.port.now())
	if !t.IsZero() && left <= 0 {
		m.stop()
		return nil
	}
	if isClosed(m.stopped) {
		m.stopped = make(chan struct{})
	}
	if !t.IsZero() {
		var timer *time.Timer
		timer = time.AfterFunc(left, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.timer == timer { // not replaced meanwhile
				m.stop()
			}
		})
		m.timer = timer
	}
	return nil
}

// stop ends the pending reads or accepts. The caller holds m.mu.
func (m *member) stop() {
	if !isClosed(m.stopped) {
		close(m.stopped)
	}
}

func (m *member) stopTimer() {
	if m.timer != nil {
		m.timer.Stop()
		m.timer = nil
	}
}

// Close removes the member from its port.
func (m *member) Close() error {
	if m.closed.Swap(true) {
		return net.ErrClosed
	}
	m.mu.Lock()
	m.stopTimer()
	m.stop()
	m.mu.Unlock()
	m.port.leave(m)
	return nil
}
