package netif

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
)

// LinkState returns the flags of an interface (IFF_UP, IFF_RUNNING) and its MTU. It identifies the
// interface by its number, because names change. fd is any socket in the interface's namespace. A
// host calls this ten times a second: it takes a few microseconds, and netlink takes a hundred.
func LinkState(fd, index int) (flags uint32, mtu int, err error) {
	r := new(unix.Ifreq)
	r.SetUint32(uint32(index))
	if err := rawcall.Ioctl(fd, unix.SIOCGIFNAME, r); err != nil {
		return 0, 0, err
	}
	if err := rawcall.Ioctl(fd, unix.SIOCGIFFLAGS, r); err != nil {
		return 0, 0, err
	}
	flags = uint32(r.Uint16())
	if err := rawcall.Ioctl(fd, unix.SIOCGIFMTU, r); err != nil {
		return 0, 0, err
	}
	return flags, int(r.Uint32()), nil
}

// CheckReceives returns an error if an interface would not receive the packets of a host that has
// another MAC address than the kernel (ownMAC), or other IP addresses (ownIP). The interface below a
// macvlan or ipvlan interface distributes packets by these addresses, and no other one can be added.
func CheckReceives(link netlink.Link, ownMAC, ownIP bool) error {
	name, kind := link.Attrs().Name, link.Type()
	if tap, ok := link.(*netlink.Macvtap); ok {
		link = &tap.Macvlan
	}
	switch l := link.(type) {
	case *netlink.Macvlan:
		if ownMAC && l.Mode != netlink.MACVLAN_MODE_PASSTHRU && l.Mode != netlink.MACVLAN_MODE_SOURCE {
			return fmt.Errorf("interface %s (%s) receives for its own MAC address only: leave out ours (ip link set %s address MAC changes the interface's), or use the interface below it: %w",
				name, kind, name, hal.ErrNotSupported)
		}
	case *netlink.IPVlan, *netlink.IPVtap:
		if ownMAC || ownIP {
			return fmt.Errorf("interface %s (%s) receives for the kernel's addresses only: use --addr kernel, the interface below it, a macvlan interface on that, or the kernel's sockets (kernel:): %w",
				name, kind, hal.ErrNotSupported)
		}
	}
	return nil
}
