package kernel

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// System calls that send and receive, or have an address as an argument, without an allocation.
// None of them waits for an event, so they use unix.RawSyscall, without the cost of notifying Go's
// scheduler.

// maxSegments is how many buffers one system call may have (UIO_MAXIOV).
const maxSegments = 1024

// A message is the argument of sendmsg(2) and recvmsg(2), with the memory that it refers to.
type message struct {
	hdr     unix.Msghdr
	addr    sockaddr
	iov     [maxSegments]unix.Iovec
	n       int // used elements of iov
	control [128]byte
}

// fill sets the buffers of m: up to limit bytes of bufs, from offset off of the first buffer.
// It returns how many bytes these are.
func (m *message) fill(bufs [][]byte, off, limit int) (size int) {
	m.n = 0
	for _, b := range bufs {
		if m.n == maxSegments || size == limit {
			break
		}
		b, off = b[off:], 0
		b = b[:min(len(b), limit-size)]
		if len(b) == 0 {
			continue
		}
		m.iov[m.n].Base = &b[0]
		m.iov[m.n].SetLen(len(b))
		m.n++
		size += len(b)
	}
	return size
}

// begin prepares the header for a call. addr and control select whether it has buffers for an
// address and for control messages.
func (m *message) begin(addr bool, control int) {
	m.hdr = unix.Msghdr{}
	if addr {
		m.hdr.Name, m.hdr.Namelen = &m.addr.raw[0], m.addr.len
	}
	if control > 0 {
		m.hdr.Control = &m.control[0]
		m.hdr.SetControllen(control)
	}
	if m.n > 0 {
		m.hdr.Iov = &m.iov[0]
		m.hdr.SetIovlen(m.n)
	}
}

// end clears the references to the buffers, which belong to the op.
func (m *message) end() { clear(m.iov[:m.n]) }

// send sends to m.addr, or to the socket's peer.
func (m *message) send(fd int, to bool, control int) (int, error) {
	m.begin(to, control)
	n, _, errno := unix.RawSyscall(unix.SYS_SENDMSG, uintptr(fd), uintptr(unsafe.Pointer(&m.hdr)), unix.MSG_NOSIGNAL)
	m.end()
	return result(n, errno)
}

// receive receives into the buffers of m, and stores the sender of a datagram in m.addr.
func (m *message) receive(fd int, control int) (int, error) {
	m.addr.len = uint32(len(m.addr.raw))
	m.begin(true, control)
	n, _, errno := unix.RawSyscall(unix.SYS_RECVMSG, uintptr(fd), uintptr(unsafe.Pointer(&m.hdr)), 0)
	m.addr.len = m.hdr.Namelen
	m.end()
	return result(n, errno)
}

// read and write are receive and send for a stream. For a single buffer they use recvfrom(2)
// and sendto(2), which are cheaper.
func (m *message) read(fd int) (int, error) {
	if m.n != 1 {
		return m.receive(fd, 0)
	}
	v := &m.iov[0]
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(v.Base)), uintptr(v.Len), 0, 0, 0)
	m.end()
	return result(n, errno)
}

func (m *message) write(fd int) (int, error) {
	if m.n != 1 {
		return m.send(fd, false, 0)
	}
	v := &m.iov[0]
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(v.Base)), uintptr(v.Len), unix.MSG_NOSIGNAL, 0, 0)
	m.end()
	return result(n, errno)
}

func result(n uintptr, errno syscall.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// putControl makes p the only control message, and returns its length.
func (m *message) putControl(level, kind int32, p []byte) int {
	h := (*unix.Cmsghdr)(unsafe.Pointer(&m.control[0]))
	h.Level, h.Type = level, kind
	h.SetLen(unix.CmsgLen(len(p)))
	copy(m.control[unix.CmsgLen(0):], p)
	return unix.CmsgSpace(len(p))
}

// getControl returns the data of a control message that was received, or nil.
func (m *message) getControl(level, kind int32) []byte {
	for rest := m.control[:min(int(m.hdr.Controllen), len(m.control))]; len(rest) >= unix.CmsgLen(0); {
		h := (*unix.Cmsghdr)(unsafe.Pointer(&rest[0]))
		size := int(h.Len)
		if size < unix.CmsgLen(0) || size > len(rest) {
			return nil
		}
		if h.Level == level && h.Type == kind {
			return rest[unix.CmsgLen(0):size]
		}
		rest = rest[min(unix.CmsgSpace(size-unix.CmsgLen(0)), len(rest)):]
	}
	return nil
}

// System calls with an address.

func bind(fd int, a *sockaddr) error    { return callWithAddr(unix.SYS_BIND, fd, a) }
func connect(fd int, a *sockaddr) error { return callWithAddr(unix.SYS_CONNECT, fd, a) }

func callWithAddr(trap uintptr, fd int, a *sockaddr) error {
	_, _, errno := unix.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(&a.raw[0])), uintptr(a.len))
	_, err := result(0, errno)
	return err
}

func getsockname(fd int, a *sockaddr) error { return getAddr(unix.SYS_GETSOCKNAME, fd, a) }
func getpeername(fd int, a *sockaddr) error { return getAddr(unix.SYS_GETPEERNAME, fd, a) }

func getAddr(trap uintptr, fd int, a *sockaddr) error {
	a.len = uint32(len(a.raw))
	_, _, errno := unix.RawSyscall(trap, uintptr(fd), uintptr(unsafe.Pointer(&a.raw[0])), uintptr(unsafe.Pointer(&a.len)))
	_, err := result(0, errno)
	return err
}

// accept returns a non-blocking connection of a listener, and stores its peer's address in a.
func accept(fd int, a *sockaddr) (int, error) {
	a.len = uint32(len(a.raw))
	n, _, errno := unix.RawSyscall6(unix.SYS_ACCEPT4, uintptr(fd), uintptr(unsafe.Pointer(&a.raw[0])), uintptr(unsafe.Pointer(&a.len)),
		unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
	return result(n, errno)
}

// pollEvents stores the present events of an epoll instance in events, and returns how many
// there are. It does not wait.
func pollEvents(ep int, events []unix.EpollEvent) int {
	n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(ep), uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

// windowScales returns the byte of TCP_INFO that has both window scales. Package unix omits it, because they are bit fields.
func windowScales(i *unix.TCPInfo) uint8 {
	return *(*uint8)(unsafe.Add(unsafe.Pointer(i), unsafe.Offsetof(i.Options)+1))
}
