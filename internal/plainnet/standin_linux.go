package plainnet

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A StandIn is a file that takes the place of the program's kernel sockets at the exit. That closes them
// without freeing their numbers, which calls in progress may still use. Unlike shutdown(2), it does not
// affect a process that has inherited one of the sockets.
type StandIn struct{ file *os.File }

// OpenStandIn must be called before the exit, because a program may exit for lack of descriptors.
func OpenStandIn() (StandIn, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return StandIn{}, os.NewSyscallError("eventfd", err)
	}
	return StandIn{os.NewFile(uintptr(fd), "stand-in")}, nil
}

// Replace closes the sockets of the descriptors, and passes any errors to warn. It does not wait, because
// SO_LINGER makes a close block.
func (s StandIn) Replace(descriptors []int, warn func(error)) {
	for _, descriptor := range descriptors {
		go func() {
			if err := unix.Dup3(int(s.file.Fd()), descriptor, unix.O_CLOEXEC); err != nil {
				warn(fmt.Errorf("at exit: socket %d stays open until the host is drained: %w", descriptor, err))
			}
		}()
	}
}
