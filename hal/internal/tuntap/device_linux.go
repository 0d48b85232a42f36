package tuntap

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// A Device is an open TAP or TUN. Its driver adds the MAC address to Info.
type Device struct {
	format     Format
	rxOffloads hal.Offload
	queues     []*Queue
	warning    string // see hal.Info.Warning
	index      int    // of the interface; 0: not known
	socket     int    // in the interface's namespace, for netif.LinkState; -1: none

	mu     sync.Mutex      // guards the fields below
	nl     *netlink.Handle // in the namespace of the interface; nil: not known or closed
	undo   []func()
	closed bool
	reach  netif.ReachCheck
	usable bool   // for a host: see SetLocal
	base   uint64 // packets that the kernel had dropped before Open because its queue was full
	lost   uint64 // and those since Open
}

// NewDevice returns a device that owns fds, which are non-blocking. It knows nothing of their
// interface, and changes nothing there. The kernel may use rxOffloads.
func NewDevice(fds []int, f Format, rxOffloads hal.Offload) *Device {
	d := &Device{format: f, rxOffloads: rxOffloads, socket: -1, usable: true}
	d.reach.Done = true
	for _, fd := range fds {
		d.queues = append(d.queues, NewQueue(fd, f))
	}
	return d
}

// device returns the device of an opening that has succeeded.
func (o *opening) device() *Device {
	f, warning := o.format, ""
	f.Driver, f.Name, f.Ethernet = o.driver(), o.Name, o.Ethernet
	f.Offloads, warning = o.UDPGSO.Apply(f.Offloads, o.NoUDPGSO)
	if o.link != nil {
		f.MTU, f.QueueLen = o.link.MTU, o.link.TxQLen
	}
	d := NewDevice(o.fds, f, o.rxOffloads)
	d.warning, d.nl, d.undo = warning, o.nl, o.undo
	if o.link != nil {
		d.index, d.usable, d.reach.Done = o.link.Index, false, false
		if fd, err := netif.RawSocket(unix.AF_NETLINK, 0); err == nil {
			d.socket = fd
		}
		if s := o.link.Statistics; s != nil {
			d.base = s.TxDropped
		}
	}
	return d
}

// Info implements [hal.Device].
func (d *Device) Info() hal.Info {
	d.mu.Lock()
	defer d.mu.Unlock()
	link, mtu := d.linkState()
	i := d.format.Info()
	i.MTU, i.Queues, i.Link, i.RxOffloads = min(mtu, i.MTU), len(d.queues), link, d.rxOffloads
	i.Warning = netif.JoinWarnings(d.warning, d.reach.Warning)
	return i
}

// linkState returns the state of the interface and its MTU, which may exceed the MTU at Open, for
// which the transmit buffers were made. The caller holds d.mu.
func (d *Device) linkState() (hal.Link, int) {
	if d.closed {
		return hal.LinkDown, d.format.MTU
	}
	if d.socket < 0 {
		return hal.LinkUnknown, d.format.MTU
	}
	flags, mtu, err := netif.LinkState(d.socket, d.index)
	if err != nil {
		return hal.LinkDown, d.format.MTU
	}
	if flags&unix.IFF_UP == 0 {
		return hal.LinkDown, mtu
	}
	return hal.LinkUp, mtu // it has a carrier while it is open
}

// Stats implements [hal.Counting]. The kernel counts the drop "rx-queue-full": its queue
// towards us (txqueuelen of ip-link) was full.
func (d *Device) Stats() hal.Stats {
	s := Stats(d.queues...)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readLost()
	if d.index != 0 { // otherwise the interface is out of our sight
		s.Drops["rx-queue-full"] = d.lost
	}
	return s
}

// readLost reads how many packets the kernel has dropped. The caller holds d.mu.
func (d *Device) readLost() {
	if d.nl == nil {
		return
	}
	if link, err := d.nl.LinkByIndex(d.index); err == nil && link.Attrs().Statistics != nil {
		d.lost = link.Attrs().Statistics.TxDropped - d.base
	}
}

// SetLocal implements [hal.Steerer]. A host needs all queues of the interface, so SetLocal fails if another
// device has one. Once it has succeeded it does not check again, so that the later of two hosts is the one that fails.
// SetLocal also sets a warning if the kernel cannot reach the host.
// Inherited descriptors are not checked.
func (d *Device) SetLocal(l hal.Local) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return hal.ErrClosed
	}
	if !d.usable {
		if err := netif.CheckOwnsQueues(d.nl, d.index, len(d.queues)); err != nil {
			return fmt.Errorf("%s: %w", d.format.Driver, err)
		}
		d.usable = true
	}
	d.reach.Run(d.nl, d.index, l.Addrs)
	return nil
}

// Queue implements [hal.Device].
func (d *Device) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, nil, hal.ErrClosed
	}
	if i < 0 || i >= len(d.queues) {
		return nil, nil, fmt.Errorf("%s: interface %s has no queue %d: it has %d", d.format.Driver, d.format.Name, i, len(d.queues))
	}
	return &d.queues[i].Rx, &d.queues[i].Tx, nil
}

// Close implements [hal.Device].
func (d *Device) Close() error {
	err := d.release()
	for _, q := range d.queues {
		q.Wake()
	}
	return err
}

// release undoes the changes to the interface and closes all descriptors.
func (d *Device) release() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil
	}
	d.closed = true
	d.readLost()
	for _, undo := range d.undo {
		undo()
	}
	var err error
	for _, q := range d.queues {
		err = cmp.Or(err, q.Close())
	}
	if d.nl != nil {
		d.nl.Close()
		d.nl = nil
	}
	if d.socket >= 0 {
		unix.Close(d.socket)
	}
	return err
}
