package rawcall

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read reads from a non-blocking descriptor.
func Read(fd int, b []byte) (int, error) { return transfer(unix.SYS_READ, fd, b) }

// Write writes to a non-blocking descriptor.
func Write(fd int, b []byte) (int, error) { return transfer(unix.SYS_WRITE, fd, b) }

// Writev writes several buffers to a non-blocking descriptor.
func Writev(fd int, v []unix.Iovec) (int, error) { return transfer(unix.SYS_WRITEV, fd, v) }

func transfer[T any](number uintptr, fd int, s []T) (int, error) {
	return result(unix.RawSyscall(number, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(s))), uintptr(len(s))))
}

// Ioctl sends a request whose argument points to a T.
func Ioctl[T int32 | unix.Ifreq](fd int, request uintptr, arg *T) error {
	_, err := result(unix.RawSyscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(arg))))
	return err
}

// PacketStats returns and resets the counters of a packet socket. The statistics of TPACKET_V3 are
// longer, and begin with the same fields.
func PacketStats(fd int) (s unix.TpacketStats, err error) {
	size := uint32(unsafe.Sizeof(s))
	_, err = result(unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS,
		uintptr(unsafe.Pointer(&s)), uintptr(unsafe.Pointer(&size)), 0))
	return s, err
}

// Poll reports whether a descriptor has one of the events now, or an error condition.
func Poll(fd int, events int16) (ready bool, err error) {
	p := unix.PollFd{Fd: int32(fd), Events: events}
	var noWait unix.Timespec
	n, err := result(unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&p)), 1, uintptr(unsafe.Pointer(&noWait)), 0, 0, 0))
	return n > 0, err
}

func result(n, _ uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
