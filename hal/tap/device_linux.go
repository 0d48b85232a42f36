package tap

import (
	"fmt"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// readSize is longer than every packet of the kernel: 64 KiB with an IPv6 header and a
// VLAN tag, and one byte more, so that a full buffer means a packet that was cut.
const readSize = devqueue.GSOMax + 40 + 4 + 1

// A queue is one descriptor for both directions.
type queue struct {
	rx rxQueue
	tx txQueue
}

// device is an open TAP.
type device struct {
	format
	mac        hal.MAC
	rxOffloads hal.Offload
	queues     []*queue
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
	offloads, warning := o.udpGSO.Apply(d.offload, o.NoUDPGSO)
	d.offload, d.warning = offloads, netif.JoinWarnings(o.warning, warning)
	if o.link != nil {
		d.index = o.link.Index
		if fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err == nil {
			d.socket = fd
		}
		if s := o.link.Statistics; s != nil {
			d.base = s.TxDropped
		}
	}
	rxSize, rxLoans := d.maxPacket()+4+1, devqueue.PacketLoans
	if d.header > 0 {
		d.gsoMax = devqueue.GSOMax
		rxSize, rxLoans = d.header+readSize, devqueue.GSOLoans
	}
	for _, fd := range o.fds {
		q := &queue{
			rx: rxQueue{format: &d.format, pool: devqueue.Pool{Size: rxSize, Limit: rxLoans}},
			tx: txQueue{format: &d.format, TxQueue: devqueue.NewTxQueue(devqueue.TxConfig{
				Driver: "tap", Header: d.header, MaxPacket: d.maxPacket(), GSOMax: d.gsoMax, Offloads: d.offload,
			})},
		}
		q.rx.Open(fd)
		q.tx.Open(fd)
		d.queues = append(d.queues, q)
	}
	return d
}

func (d *device) Info() hal.Info {
	d.mu.Lock()
	defer d.mu.Unlock()
	link, mtu := d.linkState()
	i := hal.Info{
		Driver: "tap", Name: d.ifname, Mode: "plain", MAC: d.mac, MTU: min(mtu, d.mtu),
		Queues: len(d.queues), Link: link, Warning: netif.JoinWarnings(d.warning, d.reach.Warning),
		Loans: devqueue.PacketLoans, Headroom: devqueue.Headroom, MaxChain: 1,
	}
	if d.header > 0 {
		i.Mode, i.Loans = "vnet", devqueue.GSOLoans
		i.GSOMax, i.TxOffloads, i.RxOffloads = d.gsoMax, d.offload, d.rxOffloads
	} else {
		// Only the buffers for GSO packets have room for a packet of any MTU.
		i.Warning = netif.JoinWarnings(netif.GrownMTUWarning(d.ifname, d.mtu, mtu), i.Warning)
	}
	return i
}

// linkState returns the state of the interface and its MTU, which may exceed the MTU at Open, for
// which the buffers were made. The caller holds d.mu.
func (d *device) linkState() (hal.Link, int) {
	if d.closed {
		return hal.LinkDown, d.mtu
	}
	if d.socket < 0 {
		return hal.LinkUnknown, d.mtu
	}
	flags, mtu, err := netif.LinkState(d.socket, d.index)
	if err != nil {
		return hal.LinkDown, d.mtu
	}
	if flags&unix.IFF_UP == 0 {
		return hal.LinkDown, mtu
	}
	return hal.LinkUp, mtu // a TAP has a carrier while it is open
}

// Stats implements [hal.Counting]. The kernel counts the drop "rx-queue-full": its queue
// towards us (txqueuelen of ip-link) was full.
func (d *device) Stats() hal.Stats {
	var rx, tx []*devqueue.Counters
	for _, q := range d.queues {
		rx, tx = append(rx, &q.rx.Counters), append(tx, &q.tx.Counters)
	}
	s := devqueue.SumStats(rx, tx, txNoMemoryName)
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
		return nil, nil, fmt.Errorf("tap: interface %s has no queue %d: it has %d", d.ifname, i, len(d.queues))
	}
	return &d.queues[i].rx, &d.queues[i].tx, nil
}

func (d *device) Close() error {
	if err := d.release(); err != nil {
		return err
	}
	for _, q := range d.queues {
		q.rx.CallNotify()
		q.tx.CallNotify()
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
		fd := q.rx.Retire()
		q.tx.Retire()
		if e := unix.Close(fd); e != nil && err == nil {
			err = fmt.Errorf("tap: close interface %s: %w", d.ifname, e)
		}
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
