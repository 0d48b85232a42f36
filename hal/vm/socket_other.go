//go:build !unix

package vm

import (
	"fmt"
	"syscall"

	"github.com/ringtail-net/ringtail/hal"
)

const errRefused = syscall.Errno(10061) // WSAECONNREFUSED

// restrict does nothing: on Windows the file inherits the permissions of its directory.
func restrict(string, string, syscall.RawConn) error { return nil }

func openDatagrams(*wire, string, bool) (Frames, error) {
	return nil, fmt.Errorf("this system has no Unix sockets for datagrams; leave out the key dgram: %w", hal.ErrNotSupported)
}
