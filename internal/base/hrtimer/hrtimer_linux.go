package hrtimer

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

// A Waker is a timerfd in Go's network poller. No goroutine reads it: the poller is edge-triggered, so
// each expiry ends one wait. The zero Waker is ready to use. It is not safe for concurrent use.
type Waker struct {
	file *os.File // nil until the first WakeAfter
	fd   uintptr
}

// WakeAfter wakes the runtime after d, and replaces the previous request. Call it after setting the
// timer that has to fire then. It fails if the process has no descriptor left.
func (w *Waker) WakeAfter(d time.Duration) error {
	if w.file == nil {
		if err := w.open(); err != nil {
			return err
		}
	}
	d = min(max(d, 1), maxDelay) // zero would disarm the timerfd
	spec := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(d))}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, w.fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	if errno != 0 {
		return os.NewSyscallError("timerfd_settime", errno)
	}
	return nil
}

// maxDelay fits into the timespec of a 32-bit system.
const maxDelay = (1<<31 - 1) * time.Second

func (w *Waker) open() error {
	const clockMonotonic = 1
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, clockMonotonic, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		return os.NewSyscallError("timerfd_create", errno)
	}
	w.fd = fd
	w.file = os.NewFile(fd, "timerfd") // adds a non-blocking descriptor to the poller
	return nil
}

// Close releases the descriptor.
func (w *Waker) Close() {
	if w.file != nil {
		_ = w.file.Close() // nothing was written, so nothing can be lost
		w.file = nil
	}
}
