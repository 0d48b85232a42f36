// Package winsock translates the error numbers of Windows' sockets, so that portable code can compare
// them with the constants of package syscall:
//
//	if winsock.Errno(errno) == syscall.ENETUNREACH { … }
//
// On Windows, package syscall defines other numbers under those names than a socket returns.
package winsock

import (
	"cmp"
	"syscall"
)

// Errno returns the common number for an error of Windows' sockets, and any other number unchanged.
// Other systems have no numbers in that range.
func Errno(errno syscall.Errno) syscall.Errno { return cmp.Or(common[errno], errno) }

var common = map[syscall.Errno]syscall.Errno{
	10013: syscall.EACCES,
	10014: syscall.EFAULT,
	10022: syscall.EINVAL,
	10024: syscall.EMFILE,
	10037: syscall.EALREADY,
	10039: syscall.EDESTADDRREQ,
	10040: syscall.EMSGSIZE,
	10042: syscall.ENOPROTOOPT,
	10043: syscall.EPROTONOSUPPORT,
	10045: syscall.EOPNOTSUPP,
	10047: syscall.EAFNOSUPPORT,
	10048: syscall.EADDRINUSE,
	10049: syscall.EADDRNOTAVAIL,
	10050: syscall.ENETDOWN,
	10051: syscall.ENETUNREACH,
	10052: syscall.ECONNRESET, // WSAENETRESET: keep-alives were not answered
	10053: syscall.ECONNRESET, // WSAECONNABORTED: a write after the peer's reset
	10054: syscall.ECONNRESET,
	10055: syscall.ENOBUFS,
	10056: syscall.EISCONN,
	10057: syscall.ENOTCONN,
	10058: syscall.EPIPE, // WSAESHUTDOWN
	10060: syscall.ETIMEDOUT,
	10061: syscall.ECONNREFUSED,
	10064: syscall.EHOSTDOWN,
	10065: syscall.EHOSTUNREACH,
}
