//go:build unix

package socketfile

import "syscall"

const errRefused = syscall.ECONNREFUSED

// restrict sets the mode of a socket before it is bound. Linux creates the file with that mode, so no other user can
// connect before the file's mode is set. Other systems refuse the call, and the umask applies for that moment.
func restrict(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { syscall.Fchmod(int(fd), mode) })
}
