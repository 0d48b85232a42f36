package tuntap

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// Attach opens a queue of an interface and returns its real flags: those of a device that is
// already open elsewhere do not change.
func Attach(ifname string, flags uint16) (fd int, got uint16, err error) {
	fd, err = netif.OpenTun()
	if err != nil {
		return -1, 0, err
	}
	req, err := unix.NewIfreq(ifname)
	if err == nil {
		req.SetUint16(flags)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err == nil {
		_, got, err = Describe(fd)
	}
	if err != nil {
		unix.Close(fd)
		return -1, 0, err
	}
	return fd, got, nil
}

// Describe returns the name and the flags of the interface behind a descriptor.
func Describe(fd int) (ifname string, flags uint16, err error) {
	req, err := unix.NewIfreq("")
	if err != nil {
		return "", 0, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNGETIFF, req); err != nil {
		return "", 0, err
	}
	return req.Name(), req.Uint16(), nil
}

// SetOffloads turns on, or off, the packets that the kernel may pass to us without
// segmenting them or completing their checksums, and returns the offloads. UDP
// segmentation is new in Linux 6.2; a kernel that accepts it also accepts such packets
// from us.
func SetOffloads(fd int, on bool) (hal.Offload, error) {
	if !on {
		return 0, unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, 0)
	}
	const tcp = unix.TUN_F_CSUM | unix.TUN_F_TSO4 | unix.TUN_F_TSO6
	if unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, tcp|unix.TUN_F_USO4|unix.TUN_F_USO6) == nil {
		return hal.Csum | hal.TSO4 | hal.TSO6 | hal.USO, nil
	}
	return hal.Csum | hal.TSO4 | hal.TSO6, unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, tcp)
}

// headerLen returns the length of the virtio-net header.
func headerLen(fd int) (int, error) {
	n, err := unix.IoctlGetUint32(fd, unix.TUNGETVNETHDRSZ)
	if err == nil && n < offload.VirtioLen {
		err = fmt.Errorf("virtio-net header of %d bytes: %w", n, hal.ErrNotSupported)
	}
	return int(n), err
}

// uninterrupted repeats a system call that a signal interrupted before it began.
func uninterrupted[T any](call func(int, T) (int, error), fd int, p T) (n int, err error) {
	for {
		if n, err = call(fd, p); err != unix.EINTR {
			return n, err
		}
	}
}
