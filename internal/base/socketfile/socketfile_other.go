//go:build !unix

package socketfile

import "syscall"

const errRefused = syscall.Errno(10061) // WSAECONNREFUSED

// restrict does nothing: on Windows the file inherits the permissions of its directory.
func restrict(string, string, syscall.RawConn) error { return nil }
