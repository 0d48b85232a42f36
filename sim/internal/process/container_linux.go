//go:build amd64 || arm64

package process

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// inspect is called before the kernel executes a system call of the contained process. It refuses the calls
// by which the test would reach the machine's network or another process, or would wait by the machine's clock.
// If the result is not zero, the call fails with that error.
//
//go:norace
func (c *Container) inspect(call *call) (errno uintptr) {
	call.modernize()
	c.fileTimes.before(call)
	defer Leave()()
	c.Notify()
	c.checkPeer()
	switch call.number {
	case unix.SYS_SOCKET:
		if family := call.args[0]; family != unix.AF_UNIX && family != unix.AF_NETLINK && !isProbe() {
			c.Refused("it opens a socket of the machine without package net")
		}
	case unix.SYS_CONNECT:
		c.connected = int(call.args[0])
	case unix.SYS_CLONE, unix.SYS_CLONE3, unix.SYS_EXECVE, unix.SYS_EXECVEAT:
		c.Refused("it starts a process")
	case unix.SYS_KILL, unix.SYS_TGKILL:
		c.Refused("it sends a signal to another process")
	case unix.SYS_TIMERFD_CREATE, unix.SYS_IO_URING_SETUP:
		c.Refused("it uses timerfd or io_uring, which run by the machine's clock")
	case unix.SYS_PIDFD_OPEN: // the kernel does not know the process's ID, and package os then uses kill
		return uintptr(unix.ENOSYS)
	default:
		c.lockFiles(call)
	}
	return 0
}

// isProbe reports whether package net creates a socket only to learn what the kernel supports.
func isProbe() bool {
	stack := debug.Stack()
	return bytes.Contains(stack, []byte("\nnet.(*ipStackCapabilities).probe(")) || bytes.Contains(stack, []byte("\nnet.initMPTCPavailable("))
}

// checkPeer refuses a Unix socket that the previous system call has connected to another process.
//
//go:norace
func (c *Container) checkPeer() {
	fd := c.connected
	if fd == 0 {
		return
	}
	c.connected = 0
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err == nil && peer.Pid != 0 && int(peer.Pid) != os.Getpid() {
		c.Refused("it connects to a Unix socket of another process")
	}
}

// isReady reports whether a read or a write on a descriptor of the kernel would not block.
func isReady(fd int, write bool) bool {
	defer Leave()()
	polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	if write {
		polled[0].Events = unix.POLLOUT
	}
	for {
		if n, err := unix.Poll(polled, 0); err != unix.EINTR {
			return n != 0
		}
	}
}

// A fileLock keeps apart the seeds of a test that writes files at fixed paths, because a search runs several seeds at
// a time. It is a lock on the test binary, which a process holds until it ends: shared from the first use of a path
// outside of its temporary directory, and exclusive from the first change there.
type fileLock struct {
	binary *os.File
	mode   int // 0, unix.LOCK_SH or unix.LOCK_EX
}

// lockFiles takes the lock that a system call needs.
//
//go:norace
func (c *Container) lockFiles(call *call) {
	mode := lockFor(call)
	if mode <= c.fileLock.mode || !c.isShared(call) {
		return
	}
	l := &c.fileLock
	if l.binary == nil {
		l.binary, _ = os.Open("/proc/self/exe") // without /proc, flock fails at once
	}
	l.mode = mode
	for unix.Flock(int(l.binary.Fd()), mode|unix.LOCK_NB) == unix.EWOULDBLOCK {
		c.SleepOnMachine(5 * time.Millisecond)
	}
}

// SleepOnMachine sleeps by the machine's clock, while the world stands still. The caller has left
// the process.
//
//go:norace
func (c *Container) SleepOnMachine(d time.Duration) {
	c.Waiting()
	left := unix.NsecToTimespec(int64(d))
	for unix.Nanosleep(&left, &left) == unix.EINTR {
	}
}

// lockFor returns the mode of the lock for a call, or 0 if its first two arguments are not a directory and a path.
func lockFor(call *call) int {
	switch call.number {
	case unix.SYS_OPENAT:
		if call.args[2]&(unix.O_WRONLY|unix.O_RDWR|unix.O_CREAT) == 0 {
			return unix.LOCK_SH
		}
		return unix.LOCK_EX
	case unix.SYS_NEWFSTATAT, unix.SYS_STATX, unix.SYS_FACCESSAT, unix.SYS_FACCESSAT2:
		return unix.LOCK_SH
	case unix.SYS_MKDIRAT, unix.SYS_UNLINKAT, unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2:
		return unix.LOCK_EX
	case unix.SYS_BIND:
		if call.addressFamily(1) == unix.AF_UNIX {
			return unix.LOCK_EX
		}
	}
	return 0
}

// isShared reports whether other processes may use the path of a call. A path below an open directory was checked when
// the directory was opened.
func (c *Container) isShared(call *call) bool {
	var path string
	switch {
	case call.number == unix.SYS_BIND:
		const sizeofFamily = 2
		path = string(call.load(1, call.args[2])[sizeofFamily:])
	case int32(call.args[0]) != unix.AT_FDCWD || call.args[1] == 0:
		return false
	default:
		path = call.text(1)
	}
	path, _ = filepath.Abs(path)
	return !strings.HasPrefix(path, c.TempDir) && !strings.HasPrefix(path, "/dev/")
}

// ListensOnMachine reports whether the operating-system process listens on a socket of the kernel, as an init function may.
func ListensOnMachine() bool {
	const descriptors = 64 // init functions open few
	for fd := range descriptors {
		if listens, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ACCEPTCONN); err == nil && listens != 0 {
			return true
		}
	}
	return false
}
