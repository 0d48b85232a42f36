package kernel

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/sched"
	"golang.org/x/sys/unix"
)

// A poller waits for the sockets of a transport, in a goroutine of its own. They are in an
// epoll instance, which is itself a file in Go's poller. So the goroutine is parked while
// there are no events, and no thread waits.
//
// Sockets are edge-triggered: epoll reports a change once, with all events that hold at that
// moment. No edge is lost: a socket is marked as not ready only after a system call that
// left nothing to read, or found no room, and any change after that call is a new edge. A
// write that stops at maxWrite is the exception: awaitAgain makes epoll check for room again.
//
// No edge of the epoll instance is lost either: see the comment of epollSleeper in package
// hal.
type poller struct {
	fd    int // of file
	file  *os.File
	ended chan struct{}
}

// maxEvents is how many sockets are served before their ops are completed.
const maxEvents = 16

// startPoller returns the transport's poller, which its first call starts.
func (t *transport) startPoller() (*poller, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.poller != nil {
		return t.poller, nil
	}
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // os.NewFile puts only such files into Go's poller
		unix.Close(fd)
		return nil, err
	}
	p := &poller{fd: fd, file: os.NewFile(uintptr(fd), "epoll"), ended: make(chan struct{})}
	conn, err := p.file.SyscallConn()
	if err == nil {
		err = p.file.SetReadDeadline(time.Time{}) // fails if it is not in Go's poller
	}
	if err != nil {
		p.file.Close()
		return nil, fmt.Errorf("kernel: wait for sockets: %w", err)
	}
	t.poller = p
	go t.poll(conn)
	return p, nil
}

// poll serves sockets until the poller is closed.
func (t *transport) poll(conn syscall.RawConn) {
	defer close(t.poller.ended)
	events, n := make([]unix.EpollEvent, maxEvents), 0
	poll := func(fd uintptr) bool {
		n = pollEvents(int(fd), events)
		return n > 0
	}
	var yielder sched.Yielder
	var monitor sched.Monitor
	for conn.Read(poll) == nil {
		monitor.Wake()
		for i := range events[:n] {
			if s := t.socketOfEvent(&events[i]); s != nil {
				s.lock()
				s.serve(events[i].Events)
				s.unlock()
			}
		}
		t.complete()
		// Goroutines that waited for these sockets run before the next sockets are served.
		// So they answer while the bytes that were read are in the processor's caches. With
		// 1,000 connections that saves a sixth of the time.
		yielder.Yield()
	}
}

// close ends the goroutine, and waits until it has ended.
func (p *poller) close() {
	p.file.Close() // an error means that it is closed already
	<-p.ended
}

// event returns the argument of epoll_ctl(2) for events of the socket. Epoll returns its data
// with each event. That is the socket's number, because the descriptor may belong to another
// socket by then.
func (s *socket) event(events uint32) *unix.EpollEvent {
	return &unix.EpollEvent{Events: events | unix.EPOLLET, Fd: int32(s.number), Pad: int32(s.number >> 32)}
}

// socketOfEvent returns the socket of an event, or nil if the socket is closed.
func (t *transport) socketOfEvent(e *unix.EpollEvent) *socket {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sockets[uint64(e.Pad)<<32|uint64(uint32(e.Fd))]
}
