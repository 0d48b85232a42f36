package tun

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// queueLen is the length of the kernel's queue towards us, in packets, of an interface that is created. The kernel
// drops packets when it is full. It is as long as that of a created TAP.
const queueLen = 4096

// readBatch is how many packets one Read of an interface returns at most.
const readBatch = 32

// iface is a TUN interface of the kernel: a Packets.
type iface struct {
	name  string
	index int
	mtu   int
	file  *os.File        // for Close, which ends a Read
	raw   syscall.RawConn // of file
	nl    *netlink.Handle
	undo  []func() // restore an interface that existed before

	// socket is in the interface's namespace, as netif.LinkState requires.
	socket int
}

// An interfaceDevice is the device of an iface.
type interfaceDevice struct {
	*device
	iface *iface

	mu     sync.Mutex // guards the fields below, and keeps the interface open
	closed bool
	usable bool // for a host: see SetLocal
	reach  netif.ReachCheck
}

func (d *interfaceDevice) Info() hal.Info {
	info := d.device.Info()
	d.mu.Lock()
	defer d.mu.Unlock()
	info.Warning = netif.JoinWarnings(d.mtuWarning(), d.reach.Warning)
	return info
}

// mtuWarning returns a warning if the interface's MTU has outgrown the buffers. The caller holds
// d.mu.
func (d *interfaceDevice) mtuWarning() string {
	if d.closed {
		return ""
	}
	_, mtu, err := netif.LinkState(d.iface.socket, d.iface.index)
	if err != nil {
		return "" // Read reports that the interface is gone.
	}
	return netif.GrownMTUWarning(d.iface.name, d.iface.mtu, mtu)
}

// SetLocal implements [hal.Steerer]. A host needs all packets of the interface, so SetLocal fails if another device has
// a queue of it. Once it has succeeded it does not check again, so that the later of two hosts is the one that fails.
// SetLocal also sets a warning if the kernel cannot reach the host.
func (d *interfaceDevice) SetLocal(l hal.Local) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return hal.ErrClosed
	}
	if !d.usable {
		if err := netif.CheckOwnsQueues(d.iface.nl, d.iface.index, 1); err != nil {
			return fmt.Errorf("tun: %w", err)
		}
		d.usable = true
	}
	d.reach.Run(d.iface.nl, d.iface.index, l.Addrs)
	return nil
}

func (d *interfaceDevice) Close() error {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	return d.device.Close()
}

func openInterface(c config) (hal.Device, error) {
	owner, err := netif.UserID(c.owner)
	if err != nil {
		return nil, err
	}
	var i *iface
	err = netif.InNetNS(c.netns, func() error {
		nl, err := netif.NewHandle()
		if err != nil {
			return err
		}
		socket, err := netif.RawSocket(unix.AF_NETLINK, 0)
		if err != nil {
			nl.Close()
			return fmt.Errorf("netlink: %w", err)
		}
		i = &iface{name: c.name, nl: nl, socket: socket}
		if err := i.open(c, owner); err != nil {
			i.Close()
			return err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	d, err := New(i)
	if err != nil {
		return nil, err
	}
	return &interfaceDevice{device: d.(*device), iface: i}, nil
}

// open attaches to the interface and gives it the addresses of c. It applies the other settings only to an
// interface that it has created.
func (i *iface) open(c config, owner int) error {
	existed, flags := false, uint16(unix.IFF_TUN|unix.IFF_NO_PI)
	if c.name != "" {
		link, err := i.nl.LinkByName(c.name)
		if existed = err == nil; existed {
			t, ok := link.(*netlink.Tuntap)
			if !ok || t.Mode != netlink.TUNTAP_MODE_TUN {
				return fmt.Errorf("interface %s is not a TUN: choose another name, or for a TAP the driver tap: %w", c.name, unix.EINVAL)
			}
			// The first queue that is opened sets the headers for all.
			if t.Queues+t.DisabledQueues > 0 && t.Flags&(netlink.TUNTAP_NO_PI|netlink.TUNTAP_VNET_HDR) != netlink.TUNTAP_NO_PI {
				return fmt.Errorf("interface %s is in use by another process, with a header before each packet: choose another name: %w", c.name, unix.EBUSY)
			}
			flags |= uint16(t.Flags & netlink.TUNTAP_MULTI_QUEUE)
		} else if !errors.As(err, new(netlink.LinkNotFoundError)) {
			return fmt.Errorf("looking for interface %s: %w", c.name, err)
		}
	}
	if !existed && !netif.MayCreate() {
		return i.errRights()
	}
	fd, err := netif.OpenTun()
	if err != nil {
		return err
	}
	if err := i.attach(fd, flags); err != nil {
		unix.Close(fd)
		return err
	}
	// Go's poller can wait for the descriptor only once it is attached. It is non-blocking, so Close ends a Read.
	i.file = os.NewFile(uintptr(fd), netif.TunFile)
	if i.raw, err = i.file.SyscallConn(); err != nil {
		return err
	}
	link, err := i.nl.LinkByName(i.name)
	if err != nil {
		return fmt.Errorf("interface %s: %w", i.name, err)
	}
	if existed && c.mtu != 0 && c.mtu != link.Attrs().MTU {
		return fmt.Errorf("interface %s exists with MTU %d (ip link set %s mtu %d, or leave out mtu=%d): %w",
			i.name, link.Attrs().MTU, i.name, c.mtu, c.mtu, unix.EINVAL)
	}
	if !existed {
		err = i.nl.LinkSetTxQLen(link, queueLen)
		if err == nil && c.mtu != 0 {
			err = i.nl.LinkSetMTU(link, c.mtu)
		}
		if err == nil && owner >= 0 {
			err = unix.IoctlSetInt(fd, unix.TUNSETOWNER, owner)
		}
		if err != nil {
			return fmt.Errorf("interface %s: %w", i.name, err)
		}
	}
	change := func(undo func(), err error) error {
		if undo != nil && existed {
			i.undo = append(i.undo, undo)
		}
		return err
	}
	for _, p := range c.hosts {
		if err := change(netif.AddHost(i.nl, link, p)); err != nil {
			return err
		}
	}
	if !existed || len(c.hosts) > 0 {
		if err := change(netif.BringUp(i.nl, link)); err != nil {
			return err
		}
	}
	if link, err = i.nl.LinkByName(i.name); err != nil {
		return fmt.Errorf("interface %s: %w", i.name, err)
	}
	i.index, i.mtu = link.Attrs().Index, link.Attrs().MTU
	if !existed && c.persist { // last, so that a failed open leaves nothing behind
		if err := unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1); err != nil {
			return fmt.Errorf("interface %s: persistence: %w", i.name, err)
		}
	}
	return nil
}

// attach makes fd a descriptor of the interface, which the kernel creates if it does not exist.
func (i *iface) attach(fd int, flags uint16) error {
	name := i.name
	if name == "" {
		name = "rt%d" // the kernel replaces %d by the first free number
	}
	req, err := unix.NewIfreq(name)
	if err != nil {
		return fmt.Errorf("interface %s: %w", name, err)
	}
	req.SetUint16(flags)
	switch err := unix.IoctlIfreq(fd, unix.TUNSETIFF, req); err {
	case nil:
	case unix.EBUSY:
		return fmt.Errorf("interface %s is in use by another process: choose another name: %w", name, err)
	case unix.EPERM:
		return i.errRights()
	default:
		return fmt.Errorf("opening interface %s: %w", name, err)
	}
	i.name = req.Name()
	// An earlier program may have left offloads on. Then the kernel would pass partial checksums and GSO packets.
	if err := unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, 0); err != nil {
		return fmt.Errorf("interface %s: offloads: %w", i.name, err)
	}
	return nil
}

func (i *iface) errRights() error {
	name := i.name
	if name == "" {
		name = "rt0"
	}
	return fmt.Errorf("interface %s needs the capability CAP_NET_ADMIN: run as root, or setcap cap_net_admin+ep on the program's file, or have root run: ip tuntap add dev %s mode tun user %s: %w",
		name, name, netif.UserName(), unix.EPERM)
}

var errGone = fmt.Errorf("the interface is gone (deleted by ip-link?): open the device again: %w", unix.ENODEV)

// Read implements [Packets]. It waits for the first packet, and returns those that are there.
func (i *iface) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	unready := i.raw.Read(func(fd uintptr) (done bool) {
		for n < len(bufs) {
			size, e := unix.Read(int(fd), bufs[n][offset:])
			switch e {
			case nil:
				sizes[n] = size
				n++
			case unix.EINTR:
			case unix.EAGAIN:
				return n > 0
			default:
				if err = e; e == unix.EBADFD || e == unix.EFAULT {
					err = errGone
				}
				return true
			}
		}
		return true
	})
	if unready != nil { // Go's poller cannot wait for the descriptor of a deleted interface; or Close was called
		err = errGone
	}
	return n, err
}

// Write implements [Packets]. If the kernel refuses a packet, Write still sends the others.
func (i *iface) Write(bufs [][]byte, offset int) (n int, err error) {
	for _, b := range bufs {
		if _, e := i.file.Write(b[offset:]); e != nil {
			err = e
			continue
		}
		n++
	}
	return n, err
}

func (i *iface) MTU() (int, error) { return i.mtu, nil }

func (i *iface) Name() (string, error) { return i.name, nil }

func (i *iface) BatchSize() int { return readBatch }

// Close implements [Packets]. It undoes the changes to an interface that existed before.
func (i *iface) Close() (err error) {
	for _, undo := range i.undo {
		undo()
	}
	if i.file != nil {
		err = i.file.Close()
	}
	i.nl.Close()
	unix.Close(i.socket)
	return err
}

func probe() error {
	if err := netif.CheckFamilies(unix.AF_NETLINK); err != nil {
		return err
	}
	fd, err := netif.OpenTun()
	if err != nil {
		return err
	}
	unix.Close(fd)
	if !netif.MayCreate() {
		return (&iface{}).errRights()
	}
	return nil
}
