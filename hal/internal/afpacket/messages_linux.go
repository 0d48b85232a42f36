package afpacket

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Batch is the largest number of packets in one system call. Larger bursts do not make a
// packet cheaper.
const Batch = 64

// Messages are the arguments of recvmmsg and sendmmsg, which are reused. They are part of a
// queue, on the heap, and must not be copied.
type Messages struct {
	msgs [Batch]unix.Mmsghdr
	iovs [Batch]unix.Iovec
}

// Set makes b the buffer of message i.
func (m *Messages) Set(i int, b []byte) {
	m.iovs[i] = unix.Iovec{Base: unsafe.SliceData(b)}
	m.iovs[i].SetLen(len(b))
	m.setVector(i, m.iovs[i:i+1])
}

// setVector makes the memory of iovs the buffer of message i. iovs must stay unchanged until
// the call.
func (m *Messages) setVector(i int, iovs []unix.Iovec) {
	m.msgs[i].Hdr.Iov = &iovs[0]
	m.msgs[i].Hdr.SetIovlen(len(iovs))
}

// Received returns the length of message i, and whether it was truncated.
func (m *Messages) Received(i int) (n int, cut bool) {
	return int(m.msgs[i].Len), m.msgs[i].Hdr.Flags&unix.MSG_TRUNC != 0
}

// Receive fills up to n messages and returns how many. It never blocks.
func (m *Messages) Receive(fd, n int) (int, error) {
	return m.call(unix.SYS_RECVMMSG, fd, n)
}

// Send sends up to n messages and returns how many. It never blocks.
func (m *Messages) Send(fd, n int) (int, error) {
	return m.call(unix.SYS_SENDMMSG, fd, n)
}

// call makes a system call, and repeats it if a signal interrupted it before it began.
func (m *Messages) call(number uintptr, fd, n int) (int, error) {
	for {
		done, _, errno := unix.RawSyscall6(number, uintptr(fd), uintptr(unsafe.Pointer(&m.msgs[0])), uintptr(n), unix.MSG_DONTWAIT, 0, 0)
		switch errno {
		case 0:
			return int(done), nil
		case unix.EINTR:
		default:
			return 0, errno
		}
	}
}
