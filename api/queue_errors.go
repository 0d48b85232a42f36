package api

import (
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
)

// Error is the error type of the queue API's calls and completions. Err is usually a
// [syscall.Errno] that Linux, macOS, FreeBSD and Windows all define, so errors.Is(err,
// syscall.ECONNREFUSED) works everywhere. Err can also be the cause of a cancellation, or
// [net.ErrClosed] after [LibOS.Exit]. When a host's last device has failed, Err is ENETDOWN joined
// with the device's error. The error for an unknown zone also wraps an errno. The errors match
// those of Linux and Demikernel, except as listed in api/testdata/misuse.md.
type Error struct {
	Op   string         // "pop", "bind", …
	QD   QD             // 0 if there is none
	Addr netip.AddrPort // the address of the call, if it has one
	Err  error
}

func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Op)
	if e.QD != 0 {
		b.WriteString(" QD ")
		b.WriteString(strconv.Itoa(int(e.QD)))
	}
	if e.Addr.IsValid() {
		b.WriteString(" ")
		b.WriteString(e.Addr.String())
	}
	return b.String() + ": " + e.Err.Error() + e.remedy()
}

// remedy returns the advice for an error whose errno does not explain it, or "". The advice is not
// part of Err, because programs compare Err with an errno.
func (e *Error) remedy() string {
	if e.Op != "wait" || e.QD != 0 || e.Err != syscall.EINVAL {
		return ""
	}
	return ": pass a token whose completion has not been taken; " +
		"if another goroutine runs a loop on this LibOS, use NewLibOS"
}

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Timeout reports whether the error is a timeout.
func (e *Error) Timeout() bool {
	var t interface{ Timeout() bool }
	return errors.As(e.Err, &t) && t.Timeout()
}

// fail wraps err in an Error, or returns nil if err is nil. While the LibOS is open, it reports
// net.ErrClosed as EBADF. That happens if the descriptor was closed during the call, or if the host
// is shutting down and has closed its listeners.
func (l *LibOS) fail(op string, qd QD, addr netip.AddrPort, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, net.ErrClosed) && !l.isClosed() {
		err = syscall.EBADF
	}
	return &Error{Op: op, QD: qd, Addr: addr, Err: err}
}

func (l *LibOS) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.exiting || l.closed
}
