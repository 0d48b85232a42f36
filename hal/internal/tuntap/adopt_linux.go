package tuntap

import (
	"cmp"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// defaultMTU is the MTU of a new interface.
const defaultMTU = 1500

// Adopt returns a device on the non-blocking descriptors of a TAP that another process has opened.
// It owns them if it succeeds. c.Name, c.Plain and c.Persist must describe the interface, and kernel
// is the MAC address of the kernel's end. The interface may be in a namespace that is out of reach.
func Adopt(c Config, fds []int, kernel hal.MAC) (dev *Device, err error) {
	o := &opening{Config: c, fds: fds}
	err = o.findAdopted(kernel)
	if err == nil && !o.Plain { // its opener may have chosen a longer header
		if o.format.Header, err = headerLen(fds[0]); err != nil {
			err = fmt.Errorf("interface %s: %w", o.Name, err)
		}
	}
	if err == nil { // last, because it changes the interface
		// Their opener may have set no offloads, so we do, also beside other queues. Those then
		// depend on them, so they stay.
		err = o.setFraming(false, o.Persist && !o.shared)
	}
	if err != nil {
		if o.nl != nil {
			o.nl.Close()
		}
		return nil, err
	}
	o.format.MTU = cmp.Or(o.MTU, defaultMTU)
	dev = o.device()
	dev.usable, dev.reach.Done = true, true // the process that passes them on decides who gets which queue
	return dev, nil
}

// findAdopted looks up the interface, if it is in our namespace.
func (o *opening) findAdopted(kernel hal.MAC) error {
	nl, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil // then the interface stays unknown
	}
	o.nl = nl
	if o.readLink() != nil || string(o.link.HardwareAddr) != string(kernel[:]) {
		nl.Close() // there is none of that name here, or it is another one
		o.nl, o.link = nil, nil
		return nil
	}
	o.shared = o.link.Queues+o.link.DisabledQueues > len(o.fds)
	return o.checkExisting()
}
