package devqueue

import (
	"sync"
	"sync/atomic"
)

// QueueFD is the base of a receive queue or a transmit queue: its descriptor, with a lock
// that keeps Close from closing it during a system call. The lock is held for a whole
// burst, which never blocks. Only Close, and a goroutine that polls for packets, contend
// for it. It costs some 10 ns a burst; the cheapest system call costs 300 ns.
//
// It implements Pollable and Notifier of package hal.
type QueueFD struct {
	notify atomic.Pointer[func()]

	mu sync.Mutex
	fd int // -1 after Retire
}

// Open sets the descriptor. It is called before the queue is used.
func (h *QueueFD) Open(fd int) { h.fd = fd }

// Lock returns the descriptor, which stays open until Unlock, or -1 if the queue is
// closed. Unlock has to follow in both cases.
func (h *QueueFD) Lock() int {
	h.mu.Lock()
	return h.fd
}

// Unlock releases the lock that Lock took.
func (h *QueueFD) Unlock() { h.mu.Unlock() }

// FD implements [hal.Pollable].
func (h *QueueFD) FD() int {
	defer h.Unlock()
	return h.Lock()
}

// Closed reports whether Retire was called.
func (h *QueueFD) Closed() bool { return h.FD() < 0 }

// Notify implements [hal.Notifier]. f is called for what the descriptor cannot report:
// Close, and changes of the interface.
func (h *QueueFD) Notify(f func()) {
	if f == nil {
		h.notify.Store(nil)
		return
	}
	h.notify.Store(&f)
}

// Retire waits until no system call uses the descriptor, removes it from the queue, and
// returns it. The caller closes it.
func (h *QueueFD) Retire() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	fd := h.fd
	h.fd = -1
	return fd
}

// CallNotify calls the function that was passed to Notify. Close calls it after Retire.
// Some drivers also call it after changes of the interface.
func (h *QueueFD) CallNotify() {
	if f := h.notify.Load(); f != nil {
		(*f)()
	}
}
