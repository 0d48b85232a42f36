package api

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// opError returns an error of the net API: the same that package net returns for err. call is the
// name of the system call there, unless err has one. nil and io.EOF are returned unchanged.
func opError(op, call, network string, source, addr net.Addr, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	plain, ok := err.(verbatim)
	switch {
	case ok:
		err = plain.error
	case err == os.ErrDeadlineExceeded: // net/http gets one for each request, and errors.As allocates
	case errors.As(err, new(*os.SyscallError)):
	case errors.As(err, new(syscall.Errno)):
		err = callError(call, err)
	case errors.Is(err, context.Canceled):
		err = canceled{}
	case errors.Is(err, context.DeadlineExceeded):
		err = timedOut{}
	}
	return &net.OpError{Op: op, Net: network, Source: source, Addr: addr, Err: err}
}

// callError adds the name of a system call to err, if err is an errno.
func callError(call string, err error) error {
	if !errors.As(err, new(syscall.Errno)) || errors.As(err, new(*os.SyscallError)) {
		return err
	}
	return os.NewSyscallError(call, err)
}

// verbatim is an error to which no system call is added.
type verbatim struct{ error }

// canceled and timedOut are the errors of contexts, with the texts of package net.
type (
	canceled struct{}
	timedOut struct{}
)

func (canceled) Error() string        { return "operation was canceled" }
func (canceled) Is(target error) bool { return target == context.Canceled }

func (timedOut) Error() string   { return "i/o timeout" }
func (timedOut) Timeout() bool   { return true }
func (timedOut) Temporary() bool { return true }
func (timedOut) Is(target error) bool {
	return target == context.DeadlineExceeded || target == os.ErrDeadlineExceeded
}
