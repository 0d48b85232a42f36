package kernel

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/ringtail-net/ringtail/internal/base/winsock"
)

// portableError returns the cause in an error of package net. System errors become a
// syscall.Errno that Linux, macOS, FreeBSD and Windows define.
func portableError(err error) error {
	var errno syscall.Errno
	switch {
	case errors.As(err, &errno):
		return winsock.Errno(errno)
	case errors.Is(err, net.ErrClosed):
		return net.ErrClosed
	case errors.Is(err, os.ErrDeadlineExceeded):
		return os.ErrDeadlineExceeded
	case errors.As(err, new(*net.AddrError)):
		return syscall.EAFNOSUPPORT // an IPv6 address for an IPv4 socket
	}
	return err
}

// portableAddr converts an address of package net. It is nil for a connection that was reset
// before package net read its address.
func portableAddr(a net.Addr) netip.AddrPort {
	v, ok := a.(interface{ AddrPort() netip.AddrPort })
	if !ok {
		return netip.AddrPort{}
	}
	ap := v.AddrPort()
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}
