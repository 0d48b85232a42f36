package conntrack

import (
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const (
	directory = "/proc/sys/net"
	countFile = "netfilter/nf_conntrack_count"
)

// ErrTracking means that the table of connections has entries.
var ErrTracking = errors.New("the kernel tracks connections, as it does for a stateful firewall or NAT")

// A Counter reads the size of the kernel's table of connections. It is safe for concurrent use, except for Close.
type Counter struct {
	dir    int
	dirErr error
	file   atomic.Int32 // -1 until the file exists, which needs the module nf_conntrack
}

// Open returns a counter for the network namespace of the threads that use it. Check reports its errors.
func Open() *Counter {
	c := new(Counter)
	c.file.Store(-1)
	c.dir, c.dirErr = unix.Open(directory, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	return c
}

// Close closes the counter.
func (c *Counter) Close() {
	for _, fd := range []int{c.dir, int(c.file.Load())} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}

// Check returns nil if the table is empty, and ErrTracking if it has entries. Any other error means that the count
// cannot be read. Check takes one system call.
func (c *Counter) Check() error {
	isEmpty, err := c.isEmpty()
	switch {
	case err != nil:
		return fmt.Errorf("the kernel may track connections, because %s/%s cannot be read: %w", directory, countFile, err)
	case !isEmpty:
		return ErrTracking
	}
	return nil
}

func (c *Counter) isEmpty() (bool, error) {
	if c.dirErr != nil {
		return false, c.dirErr
	}
	if c.file.Load() < 0 {
		// Unlike an open, this does not fail in a process that has run out of descriptors.
		if unix.Faccessat(c.dir, countFile, unix.F_OK, 0) == unix.ENOENT {
			return true, nil
		}
		fd, err := unix.Openat(c.dir, countFile, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return false, err
		}
		if !c.file.CompareAndSwap(-1, int32(fd)) {
			unix.Close(fd)
		}
	}
	var text [2]byte
	_, err := unix.Pread(int(c.file.Load()), text[:], 0)
	return text == [2]byte{'0', '\n'}, err
}

// Probe sends a datagram to itself over loopback, with both IP versions. If the kernel tracks connections, even the
// table of an idle machine then has an entry. Probe ignores errors, because a namespace need not have these addresses.
func Probe() {
	const anyPort = 9
	sendToSelf(unix.AF_INET, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: anyPort})
	sendToSelf(unix.AF_INET6, &unix.SockaddrInet6{Addr: [16]byte{15: 1}, Port: anyPort})
}

func sendToSelf(family int, loopback unix.Sockaddr) {
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	// This connect sends nothing, and only binds the socket. A program of "ringtail build" would report a call of Bind.
	if unix.Connect(fd, loopback) != nil {
		return
	}
	if own, err := unix.Getsockname(fd); err == nil && unix.Connect(fd, own) == nil {
		_, _ = unix.Write(fd, []byte{0})
	}
}
