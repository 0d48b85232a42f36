package tun

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// openDescriptor returns a device on a descriptor that other code has opened. If it fails, the
// caller closes fd.
func openDescriptor(fd, mtu int) (hal.Device, error) {
	name, flags, err := tuntap.Describe(fd)
	switch {
	case err == unix.EBADFD:
		return nil, fmt.Errorf("it belongs to no interface: attach it with TUNSETIFF first: %w", err)
	case err != nil: // it is a socket, or Android forbids the request
		name = fmt.Sprint("fd", fd)
	case flags&unix.IFF_TAP != 0:
		return nil, fmt.Errorf("interface %s is a TAP: open it as tap:?fd=N: %w", name, unix.EINVAL)
	case flags&unix.IFF_VNET_HDR != 0:
		return nil, fmt.Errorf("interface %s has a header before each packet: open it without IFF_VNET_HDR, or as tun:%[1]s: %w", name, unix.EINVAL)
	default:
		// An earlier program may have left offloads on. Android forbids this request, but its
		// interfaces are new.
		_, _ = tuntap.SetOffloads(fd, false)
	}
	f := tuntap.Format{Driver: "tun", Name: name, MTU: mtu, Ethernet: new(iplink.NewEthernet())}
	return &descriptorDevice{tuntap.NewDevice([]int{fd}, f, 0), f.Ethernet}, nil
}
