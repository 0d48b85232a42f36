package afpacket

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// Open opens a packet socket with virtio-net headers. The socket is non-blocking, and is not bound yet.
func Open() (int, error) {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	switch {
	case err == unix.EPERM:
		return -1, fmt.Errorf("packet sockets need the capability CAP_NET_RAW (run as root, or setcap cap_net_raw+ep on the program's file): %w", err)
	case err == unix.EAFNOSUPPORT:
		return -1, fmt.Errorf("the kernel has no packet sockets (modprobe af_packet): %w: %w", hal.ErrNotSupported, err)
	case err != nil:
		return -1, fmt.Errorf("packet socket: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1); err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("packet socket: virtio-net headers: %w", err)
	}
	return fd, nil
}

// OpenSender opens a packet socket that sends to an interface of the calling thread's namespace, and receives nothing.
func OpenSender(index int) (int, error) {
	fd, err := Open()
	if err != nil {
		return -1, err
	}
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: index}); err != nil { // without a protocol, no packet arrives
		unix.Close(fd)
		return -1, fmt.Errorf("packet socket: %w", err)
	}
	return fd, nil
}

// Offloads returns the offloads of packet sockets. The kernel provides them on every interface, in software if the
// NIC does not.
func Offloads() hal.Offload {
	if supportsUSO() {
		return hal.Csum | hal.TSO4 | hal.TSO6 | hal.USO
	}
	return hal.Csum | hal.TSO4 | hal.TSO6
}

// supportsUSO reports whether the kernel's packet sockets carry GSO packets of UDP, which are new
// in Linux 6.2. It compares the kernel's version, because the only other test is to send one.
func supportsUSO() bool {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return false
	}
	major, minor := 0, 0
	_, err := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &major, &minor)
	return err == nil && (major > 6 || major == 6 && minor >= 2)
}
