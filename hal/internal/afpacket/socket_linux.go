package afpacket

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
)

// Open opens a packet socket with virtio-net headers. The socket is non-blocking, and is not bound yet.
func Open() (int, error) {
	fd, err := netif.RawSocket(unix.AF_PACKET, unix.SOCK_NONBLOCK)
	switch {
	case err == unix.EPERM:
		return -1, fmt.Errorf("packet sockets need the capability CAP_NET_RAW (run as root, or setcap cap_net_raw+ep on the program's file): %w", err)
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

// OpenSenderBeside is [OpenSender] for the interface to which another packet socket is bound. It enters
// that socket's network namespace only if the calling thread is in a different one.
func OpenSenderBeside(bound int) (int, error) {
	want := bindingOf(bound)
	fd, err := OpenSender(want.index)
	if err == nil && bindingOf(fd) == want {
		return fd, nil
	}
	if err == nil {
		unix.Close(fd)
	} else if !errors.Is(err, unix.ENODEV) {
		return -1, err
	}
	namespace, err := unix.IoctlRetInt(bound, unix.SIOCGSKNS)
	if err != nil {
		return -1, fmt.Errorf("packet socket: its network namespace: %w", err)
	}
	defer unix.Close(namespace)
	err = netif.InNetNS(fmt.Sprintf("/proc/self/fd/%d", namespace), func() (err error) {
		fd, err = OpenSender(want.index)
		return err
	})
	return fd, err
}

// A binding identifies the interface of a packet socket.
type binding struct {
	namespace uint64 // 0 before Linux 5.14
	index     int
	mac       hal.MAC
}

func bindingOf(fd int) (b binding) {
	b.namespace, _ = unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	name, _ := unix.Getsockname(fd)
	if link, ok := name.(*unix.SockaddrLinklayer); ok {
		b.index, b.mac = link.Ifindex, hal.MAC(link.Addr[:])
	}
	return b
}

// chargedBytes returns how much of the kernel's memory holds packets that a socket has sent.
func chargedBytes(fd int) int {
	var bytes int32
	_ = rawcall.Ioctl(fd, unix.SIOCOUTQ, &bytes) // it fails only for a closed socket
	return int(bytes)
}

// isWritable reports whether at least half of a socket's send buffer is free.
func isWritable(fd int) bool {
	ready, _ := rawcall.Poll(fd, unix.POLLOUT)
	return ready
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
