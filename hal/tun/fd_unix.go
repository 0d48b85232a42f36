//go:build unix

package tun

import (
	"fmt"
	"runtime"
	"syscall"

	"github.com/ringtail-net/ringtail/hal"
)

// fromFD is FromFD without the prefix of its errors.
func fromFD(fd, mtu int) (hal.Device, error) {
	if err := prepareFD(fd, mtu); err != nil {
		syscall.Close(fd)
		return nil, err
	}
	if runtime.GOOS == "darwin" || runtime.GOOS == "ios" {
		return openUtun(fd, mtu)
	}
	dev, err := openDescriptor(fd, mtu)
	if err != nil {
		syscall.Close(fd)
	}
	return dev, err
}

// prepareFD checks that each read of fd returns one packet, and makes fd non-blocking.
func prepareFD(fd, mtu int) error {
	if err := checkMTU(mtu); err != nil {
		return err
	}
	var stat syscall.Stat_t
	if err := syscall.Fstat(fd, &stat); err != nil {
		return fmt.Errorf("it is not open: %w", err)
	}
	if stat.Mode&syscall.S_IFMT != syscall.S_IFCHR {
		kind, err := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_TYPE)
		if err != nil || kind == syscall.SOCK_STREAM {
			return fmt.Errorf("a file or a stream does not separate packets: pass a TUN or a datagram socket, or use tun.Pipe: %w", syscall.EINVAL)
		}
	}
	syscall.CloseOnExec(fd)
	return syscall.SetNonblock(fd, true)
}
