package tun

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
)

// FromFD returns a device on the open descriptor of a TUN, such as that of Android's VpnService or
// of a packet tunnel on iOS. mtu is the MTU that you gave the interface. A datagram socket
// that carries the same packets works too.
//
// The device owns fd: it makes it non-blocking, Close closes it, and FromFD does if it fails. So
// pass the result of detachFd on Android, and a duplicate on iOS, where the system keeps its own.
//
// On Linux and Android, the descriptor must have been opened with IFF_NO_PI and without
// IFF_VNET_HDR. On macOS and iOS, FromFD expects the 4 bytes that a utun has before each packet. On
// other systems it fails with [hal.ErrNotSupported]; use [New] there.
func FromFD(fd, mtu int) (hal.Device, error) {
	dev, err := fromFD(fd, mtu)
	if err != nil {
		return nil, fmt.Errorf("tun: descriptor %d: %w", fd, err)
	}
	return dev, nil
}
