package tap

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// device is an open TAP.
type device struct {
	format     tuntap.Format
	mac        hal.MAC
	rxOffloads hal.Offload
	queues     []*tuntap.Queue
	steered    bool   // see Config.Steer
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

// newDevice returns the device of an opening that has succeeded.
func newDevice(o *opening) *device {
	d := &device{format: o.format, mac: o.MAC, rxOffloads: o.rxOffloads, steered: o.steered, socket: -1, nl: o.nl, undo: o.undo, usable: len(o.FDs) > 0}
	d.reach.Done = len(o.FDs) > 0
	offloads, warning := o.udpGSO.Apply(d.format.Offloads, o.NoUDPGSO)
	d.format.Driver, d.format.Offloads, d.warning = "tap", offloads, netif.JoinWarnings(o.warning, warning)
	if o.link != nil {
		d.index = o.link.Index
		if fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err == nil {
			d.socket = fd
		}
		if s := o.link.Statistics; s != nil {
			d.base = s.TxDropped
		}
	}
	for _, fd := range o.fds {
		d.queues = append(d.queues, tuntap.NewQueue(fd, d.format))
	}
	return d
}

func (d *device) Info() hal.Info {
	d.mu.Lock()
	defer d.mu.Unlock()
	link, mtu := d.linkState()
	i := d.format.Info()
	i.MAC, i.MTU, i.Queues, i.Link = d.mac, min(mtu, i.MTU), len(d.queues), link
	i.Warning = netif.JoinWarnings(d.warning, d.reach.Warning)
	if d.format.Header > 0 {
		i.RxOffloads = d.rxOffloads
	} else {
		// Only the buffers for GSO packets have room for a packet of any MTU.
		i.Warning = netif.JoinWarnings(netif.GrownMTUWarning(d.format.Name, d.format.MTU, mtu), i.Warning)
	}
	return i
}

// linkState returns the state of the interface and its MTU, which may exceed the MTU at Open, for
// which the buffers were made. The caller holds d.mu.
func (d *device) linkState() (hal.Link, int) {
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
	return hal.LinkUp, mtu // a TAP has a carrier while it is open
}

// Stats implements [hal.Counting]. The kernel counts the drop "rx-queue-full": its queue
// towards us (txqueuelen of ip-link) was full.
func (d *device) Stats() hal.Stats {
	s := tuntap.Stats(d.queues...)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readLost()
	s.Drops["rx-queue-full"] = d.lost
	return s
}

// readLost reads how many packets the kernel has dropped. The caller holds d.mu.
func (d *device) readLost() {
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
// Inherited descriptors are not checked: the process that passes them on decides who gets which queue.
func (d *device) SetLocal(l hal.Local) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return hal.ErrClosed
	}
	if !d.usable {
		if err := netif.CheckOwnsQueues(d.nl, d.index, len(d.queues)); err != nil {
			return fmt.Errorf("tap: %w", err)
		}
		d.usable = true
	}
	d.reach.Run(d.nl, d.index, l.Addrs)
	return nil
}

func (d *device) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, nil, hal.ErrClosed
	}
	if i < 0 || i >= len(d.queues) {
		return nil, nil, fmt.Errorf("tap: interface %s has no queue %d: it has %d", d.format.Name, i, len(d.queues))
	}
	return &d.queues[i].Rx, &d.queues[i].Tx, nil
}

func (d *device) Close() error {
	if err := d.release(); err != nil {
		return err
	}
	for _, q := range d.queues {
		q.Wake()
	}
	return nil
}

// release undoes the changes to the interface and closes all descriptors.
func (d *device) release() error {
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
