package plainnet

import (
	"sync"

	"golang.org/x/sys/unix"
)

// A program may lock a goroutine to its thread, and move that thread into another network namespace. The
// host has no part in that namespace, so the thread's sockets and interfaces are the kernel's.

// A namespace identifies a network namespace in two ways. A field is zero if it could not be read.
type namespace struct {
	inode  uint64 // needs /proc
	cookie uint64 // needs Linux 5.14 and a free descriptor
}

// A homeNamespace is the namespace of the host, which all threads share that are not locked.
type homeNamespace struct {
	once sync.Once
	namespace
}

func (n *homeNamespace) get() namespace {
	n.once.Do(func() {
		done := make(chan struct{})
		go func() { // a new goroutine never runs on a locked thread
			defer close(done)
			n.inode, _ = namespaceInode()
			n.cookie, _ = namespaceCookie()
		}()
		<-done
	})
	return n.namespace
}

// callerIsElsewhere reports whether the calling thread is in another network namespace than the host.
// It makes a system call only on a locked thread.
func (h *Host) callerIsElsewhere() bool {
	if h.Simulated() || h.Machine.ThreadIsLocked == nil || !h.Machine.ThreadIsLocked() {
		return false
	}
	home := h.home.get()
	if inode, err := namespaceInode(); err == nil && home.inode != 0 {
		return inode != home.inode
	}
	if cookie, err := namespaceCookie(); err == nil && home.cookie != 0 {
		return cookie != home.cookie
	}
	h.warn("a locked thread uses the host even if it has entered another network namespace, "+
		"because its namespace is unknown; mount %s", "/proc")
	return false
}

// socketIsElsewhere reports whether a socket of the kernel belongs to another network namespace than
// the host. If the kernel cannot tell, the calling thread decides.
func (h *Host) socketIsElsewhere(fd int) bool {
	cookie, err := unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	if home := h.home.get(); err == nil && home.cookie != 0 {
		return cookie != home.cookie
	}
	return h.callerIsElsewhere()
}

func namespaceInode() (uint64, error) {
	var stat unix.Stat_t
	err := unix.Stat("/proc/thread-self/ns/net", &stat)
	return stat.Ino, err
}

func namespaceCookie() (uint64, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	return unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
}
