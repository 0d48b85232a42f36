package udpstats

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// drops returns how many datagrams the kernel has dropped at a socket. Besides those that found the
// buffer full, the number includes the rare ones with a bad checksum.
func drops(fd int) uint64 {
	var info [unix.SK_MEMINFO_DROPS + 1]uint32
	size := uint32(unsafe.Sizeof(info))
	// The call cannot fail on an open socket. Package unix has no function for this option.
	unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return uint64(info[unix.SK_MEMINFO_DROPS])
}

func hasPeer(fd int) bool {
	_, err := unix.Getpeername(fd)
	return err == nil
}

// firstSize returns the size of the first datagram in a socket's queue, or 0.
func firstSize(fd int) int {
	size, _ := unix.IoctlGetUint32(fd, unix.SIOCINQ)
	return int(size)
}
