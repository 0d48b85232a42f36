package tap

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// An adoption is what inherited descriptors tell about their interface.
type adoption struct {
	tuntap.Config
	fds    []int
	kernel hal.MAC // of the kernel's end
}

// adopt opens the device on inherited descriptors.
func (d *device) adopt(c tuntap.Config, fds []int, wantsSteering bool) (err error) {
	a := &adoption{Config: c, fds: fds}
	for i, fd := range fds {
		if err := a.checkFD(fd, i == 0); err != nil {
			return err
		}
	}
	for _, fd := range fds {
		unix.CloseOnExec(fd)
		if err := unix.SetNonblock(fd, true); err != nil {
			return fmt.Errorf("fd=%d: %w", fd, err)
		}
	}
	if err := d.chooseMAC(a.Name, a.kernel[:]); err != nil {
		return err
	}
	if wantsSteering && len(fds) > 1 {
		d.warning = reorderWarning(a.Name, "inherited descriptors get no steering program", "open the interface by its name")
	}
	d.Device, err = tuntap.Adopt(a.Config, fds, a.kernel)
	return err
}

// checkFD checks that a descriptor is a TAP, and the same one as the first.
func (a *adoption) checkFD(fd int, first bool) error {
	name, flags, err := tuntap.Describe(fd)
	switch {
	case err == unix.EBADFD:
		return fmt.Errorf("fd=%d is %s before TUNSETIFF: attach it to an interface first: %w", fd, netif.TunFile, err)
	case err != nil:
		return fmt.Errorf("fd=%d is not an open TAP descriptor (was it inherited?): %w", fd, err)
	case flags&unix.IFF_TAP == 0:
		return fmt.Errorf("fd=%d, interface %s, is a TUN: it carries IP packets and no Ethernet frames: %w", fd, name, unix.EINVAL)
	case a.Name != "" && a.Name != name:
		return fmt.Errorf("fd=%d is interface %s, not %s: %w", fd, name, a.Name, unix.EINVAL)
	}
	kernel, err := hardwareAddr(fd)
	if err != nil {
		return fmt.Errorf("fd=%d, interface %s: %w", fd, name, err)
	}
	vnet := flags&unix.IFF_VNET_HDR != 0
	if first {
		a.Name, a.kernel = name, kernel
		if a.Plain && vnet {
			return fmt.Errorf("fd=%d, interface %s, was opened with IFF_VNET_HDR: leave out vnet=off: %w", fd, name, unix.EINVAL)
		}
		a.Plain = !vnet
		a.Persist = flags&unix.IFF_PERSIST != 0
	}
	if kernel != a.kernel {
		return fmt.Errorf("fd=%d and fd=%d are two interfaces of the name %s, in different network namespaces: %w", a.fds[0], fd, name, unix.EINVAL)
	}
	return nil
}
