package tap

import (
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// adopt opens a device on inherited descriptors. Their flags are always known; the
// interface itself may be in a namespace that is out of reach.
func adopt(c Config) (hal.Device, error) {
	o := &opening{Config: c}
	for i, fd := range c.FDs {
		if err := o.checkFD(fd, i == 0); err != nil {
			return nil, err
		}
	}
	for _, fd := range c.FDs {
		unix.CloseOnExec(fd)
		if err := unix.SetNonblock(fd, true); err != nil {
			return nil, fmt.Errorf("fd=%d: %w", fd, err)
		}
	}
	if err := o.findAdopted(); err != nil {
		return nil, err
	}
	if err := o.readFraming(); err != nil { // last, because it changes the interface
		if o.nl != nil {
			o.nl.Close()
		}
		return nil, err
	}
	o.fds = c.FDs
	if c.Steer && len(c.FDs) > 1 {
		o.warning = reorderWarning(o.Name, "inherited descriptors get no steering program", "open the interface by its name")
	}
	return newDevice(o), nil
}

// checkFD checks that a descriptor is a TAP, and the same one as the first.
func (o *opening) checkFD(fd int, first bool) error {
	name, flags, err := tuntap.Describe(fd)
	switch {
	case err == unix.EBADFD:
		return fmt.Errorf("fd=%d is %s before TUNSETIFF: attach it to an interface first: %w", fd, clone, err)
	case err != nil:
		return fmt.Errorf("fd=%d is not an open TAP descriptor (was it inherited?): %w", fd, err)
	case flags&unix.IFF_TAP == 0:
		return fmt.Errorf("fd=%d, interface %s, is a TUN: it carries IP packets and no Ethernet frames: %w", fd, name, unix.EINVAL)
	case o.Name != "" && o.Name != name:
		return fmt.Errorf("fd=%d is interface %s, not %s: %w", fd, name, o.Name, unix.EINVAL)
	}
	kernel, err := hardwareAddr(fd)
	if err != nil {
		return fmt.Errorf("fd=%d, interface %s: %w", fd, name, err)
	}
	vnet := flags&unix.IFF_VNET_HDR != 0
	if first {
		o.Name, o.kernel = name, kernel
		if o.Plain && vnet {
			return fmt.Errorf("fd=%d, interface %s, was opened with IFF_VNET_HDR: leave out vnet=off: %w", fd, name, unix.EINVAL)
		}
		o.Plain = !vnet
		o.Persist = flags&unix.IFF_PERSIST != 0
	}
	if kernel != o.kernel {
		return fmt.Errorf("fd=%d and fd=%d are two interfaces of the name %s, in different network namespaces: %w", o.FDs[0], fd, name, unix.EINVAL)
	}
	return nil
}

// readFraming reads the length of the virtio-net header and turns on offloads, which needs
// no privilege. If the interface persists, Close turns them off again, because its next program
// may not expect GSO packets. They stay on if other programs are known to have queues of it.
// Without the header readFraming turns off the offloads that an earlier program may have left.
func (o *opening) readFraming() (err error) {
	o.format.Name = o.Name
	if !o.Plain {
		o.format.Header, err = tuntap.HeaderLen(o.FDs[0])
	}
	if err == nil {
		o.rxOffloads, err = tuntap.SetOffloads(o.FDs[0], !o.Plain)
		o.format.Offloads = o.rxOffloads
	}
	if err != nil {
		return fmt.Errorf("fd=%d, interface %s: offloads: %w", o.FDs[0], o.Name, err)
	}
	if o.Persist && !o.shared {
		o.undo = append(o.undo, func() { _, _ = tuntap.SetOffloads(o.FDs[0], false) })
	}
	return nil
}

// findAdopted looks up the interface, if it is in our namespace, and chooses the MAC address
// of our end.
func (o *opening) findAdopted() error {
	if o.format.MTU = o.MTU; o.MTU == 0 {
		o.format.MTU = defaultMTU
	}
	if err := o.address(o.kernel[:]); err != nil {
		return err
	}
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil // then the interface stays unknown
	}
	o.nl = nl
	if o.readLink() != nil || string(o.link.HardwareAddr) != string(o.kernel[:]) {
		nl.Close() // there is none of that name here, or it is another one
		o.nl, o.link = nil, nil
		return nil
	}
	if err := o.checkExisting(); err != nil {
		nl.Close()
		return err
	}
	o.format.MTU = o.link.MTU
	o.shared = o.link.Queues+o.link.DisabledQueues > len(o.FDs)
	return nil
}
