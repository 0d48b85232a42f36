package tuntap

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// This file has the steps of an opening that follow attach.

// setFraming sets the virtio-net header and the offloads, unless the opener of other queues has.
//
// An interface that persists remembers both, so we don't trust those of an earlier program. Nor may we
// leave our offloads to the next one, which would read partial checksums.
func (o *opening) setFraming(isSet, persists bool) (err error) {
	fd, f := o.fds[0], &o.format
	switch {
	case o.Plain:
		_, err = SetOffloads(fd, false)
	case isSet:
		f.Header, err = headerLen(fd)
		f.Offloads = hal.Csum | hal.TSO4 | hal.TSO6
		o.rxOffloads = f.Offloads | hal.USO
	default:
		if f.Header == 0 { // else Adopt has read it
			f.Header = offload.VirtioLen
			err = unix.IoctlSetPointerInt(fd, unix.TUNSETVNETHDRSZ, f.Header)
		}
		if err == nil {
			f.Offloads, err = SetOffloads(fd, true) // this also finds out what the kernel takes
			o.rxOffloads = f.Offloads
		}
		if err == nil && persists {
			err = o.takeOffloadsBack()
		}
	}
	if err != nil {
		return fmt.Errorf("interface %s: offloads: %w", o.Name, err)
	}
	return nil
}

// takeOffloadsBack sees to it that a persistent interface ends up without offloads.
//
// A killed process can't turn them off, so a TUN loses them at once. It still takes our GSO packets,
// because that needs only the header. A TAP keeps them until Close, as it does under QEMU: it's how
// an ordinary user runs a server, whose uploads would otherwise take four times the CPU time.
func (o *opening) takeOffloadsBack() error {
	fd := o.fds[0]
	if o.Ethernet == nil {
		o.undo = append(o.undo, func() { _, _ = SetOffloads(fd, false) })
		return nil
	}
	o.rxOffloads = hal.Csum // the header may still say that a checksum is valid
	_, err := SetOffloads(fd, false)
	return err
}

// prepare calls Config.Prepare.
func (o *opening) prepare() error {
	if o.Prepare == nil {
		return nil
	}
	undo, err := o.Prepare(Attached{Name: o.Name, MAC: o.link.HardwareAddr, FDs: o.fds, Shared: o.shared})
	if undo != nil {
		o.undo = append(o.undo, undo)
	}
	return err
}

// finish sets the MTU, queue length, owner and persistence of a created interface, and then
// removes creatingAlias. If the process is killed before that, the next Open finishes the
// interface.
func (o *opening) finish(owner int) error {
	if !o.created {
		return nil
	}
	fd, what := o.fds[0], "mtu"
	err := error(nil)
	if o.MTU != 0 {
		err = o.nl.LinkSetMTU(o.link, o.MTU)
	}
	if err == nil {
		what, err = "queue", o.nl.LinkSetTxQLen(o.link, queueLen)
	}
	if err == nil && owner >= 0 {
		what, err = "owner", unix.IoctlSetInt(fd, unix.TUNSETOWNER, owner)
	}
	if err == nil {
		persist := 0
		if o.Persist {
			persist = 1
		}
		what, err = "persistence", unix.IoctlSetInt(fd, unix.TUNSETPERSIST, persist)
	}
	if err == nil {
		what, err = "alias", o.nl.LinkSetAlias(o.link, "")
	}
	if err != nil {
		return fmt.Errorf("interface %s: setting its %s: %w", o.Name, what, err)
	}
	return o.readLink()
}

// configure gives the kernel's end its addresses. It brings up an interface that Open
// has created, or that gets addresses. Close undoes these changes if the interface
// existed before.
func (o *opening) configure() error {
	for _, p := range o.Hosts {
		if err := o.change(netif.AddHost(o.nl, o.link, p)); err != nil {
			return err
		}
	}
	if o.created || len(o.Hosts) > 0 {
		return o.change(netif.BringUp(o.nl, o.link))
	}
	return nil
}

// change records how to undo a change of an interface that existed before.
func (o *opening) change(undo func(), err error) error {
	if undo != nil && !o.created {
		o.undo = append(o.undo, undo)
	}
	return err
}
