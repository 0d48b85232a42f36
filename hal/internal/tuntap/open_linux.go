package tuntap

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/internal/base/udpgso"
)

// Config describes an interface to open. tap.Config documents the fields that have no comment.
type Config struct {
	// Ethernet is nil for a TAP. For a TUN, it supplies the headers that the packets lack.
	Ethernet *iplink.Ethernet

	Name, Owner, NetNS string
	Hosts              []netip.Prefix
	Queues, MTU        int
	Persist, Plain     bool
	UDPGSO             udpgso.Rule
	NoUDPGSO           bool

	// Create, if set, creates the interface in place of Open. It calls keep with the name and a
	// descriptor of the new interface, and then closes that descriptor.
	Create func(name string, manyQueues bool, keep func(name string, fd int) error) error

	// Prepare, if set, is called in the interface's namespace as soon as the queues are open. If it
	// returns undo, that runs before they are closed.
	Prepare func(Attached) (undo func(), err error)
}

// Attached describes an interface whose queues are open.
type Attached struct {
	Name   string
	MAC    []byte // of the kernel's end
	FDs    []int
	Shared bool // other descriptors have queues of it open
}

// driver returns the name of the driver, which is also the mode of ip-tuntap(8).
func (c *Config) driver() string {
	if c.Ethernet != nil {
		return "tun"
	}
	return "tap"
}

// mode returns the flag of TUNSETIFF for the kind of interface.
func (c *Config) mode() netlink.TuntapMode {
	if c.Ethernet != nil {
		return unix.IFF_TUN
	}
	return unix.IFF_TAP
}

// creatingAlias is the alias of an interface (ip-link(8) shows it) from Config.Create until it is
// finished. For a moment the interface has to persist without an open descriptor. If the process is
// killed then, it leaves the interface behind, and the next Open recognises it by the alias.
const creatingAlias = "ringtail: being created"

// queueLen is the length of the kernel's queue towards us, in packets, for each queue of an
// interface that is created. The kernel does not hold senders back; it drops packets when the queue
// is full. A peer may send two packets for each of its connections at once: the
// acknowledgement of the last answer and the next request. So the kernel's default of 1000 is
// too short for a thousand connections. Each packet may be a GSO packet, so a much longer
// queue could take much memory if the program does not read.
const queueLen = 4096

// creating lets one goroutine at a time look up a name and create the interface.
var creating sync.Mutex

// Open opens an interface, and creates it if it does not exist. It sets the MTU, the owner and the
// persistence only of an interface that it creates, and Close leaves any other as Open found it.
// An error is one line that names the remedy.
func Open(c Config) (dev *Device, err error) {
	c.Name = cmp.Or(c.Name, "rt%d")
	err = netif.InNetNS(c.NetNS, func() error {
		nl, err := netif.NewHandle()
		if err != nil {
			return err
		}
		o := opening{Config: c, nl: nl}
		if dev, err = o.open(); err != nil {
			nl.Close()
		}
		return err
	})
	return dev, err
}

// opening is the state of an Open, which runs in the interface's namespace.
type opening struct {
	Config
	nl         *netlink.Handle
	link       *netlink.Tuntap
	created    bool  // by this Open, or by a process that was killed while creating it
	shared     bool  // other descriptors have queues of it open
	fds        []int // of the queues that are attached so far
	format     Format
	rxOffloads hal.Offload // of packets from the kernel
	undo       []func()    // restore an interface that outlives the device
}

func (o *opening) open() (*Device, error) {
	creating.Lock()
	defer creating.Unlock()
	owner, err := netif.UserID(o.Owner)
	if err != nil {
		return nil, err
	}
	setFraming := func() error { return o.setFraming(o.shared, o.Persist || !o.created) }
	finish := func() error { return o.finish(owner) }
	for _, step := range []func() error{o.find, o.create, o.attach, setFraming, o.prepare, finish, o.configure} {
		if err := step(); err != nil {
			o.abandon(err)
			return nil, err
		}
	}
	return o.device(), nil
}

// abandon undoes a failed open. If the interface is busy, another process uses it now, and it
// stays even if this Open created it.
func (o *opening) abandon(cause error) {
	for _, undo := range o.undo {
		undo()
	}
	for _, fd := range o.fds {
		unix.Close(fd)
	}
	if o.created && o.link != nil && !errors.Is(cause, unix.EBUSY) {
		_ = o.nl.LinkDel(o.link) // fails if the interface did not persist and went with its last descriptor
	}
}

// find looks up the interface. If a killed process has left it, find sets created.
func (o *opening) find() error {
	if strings.Contains(o.Name, "%") {
		return nil
	}
	err := o.readLink()
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return err
	}
	o.shared = o.link.Queues+o.link.DisabledQueues > 0
	if o.link.Alias != creatingAlias || o.shared {
		return o.checkExisting()
	}
	o.created = true
	if o.manyQueues() != (o.Queues > 1) {
		// It was left with another number of queues: create it again.
		if err := o.nl.LinkDel(o.link); err != nil {
			return fmt.Errorf("removing interface %s, which a killed process left: %w", o.Name, err)
		}
		o.link = nil
	}
	return nil
}

// readLink reads the state of the interface, and checks its kind.
func (o *opening) readLink() error {
	link, err := o.nl.LinkByName(o.Name)
	if err != nil {
		return fmt.Errorf("looking for interface %s: %w", o.Name, err)
	}
	kind := link.Type()
	switch t, ok := link.(*netlink.Tuntap); {
	case !ok:
	case t.Mode == o.mode():
		o.link = t
		return nil
	case t.Mode == unix.IFF_TUN:
		kind = "TUN, which is for the driver tun"
	default:
		kind = "TAP, which is for the driver tap"
	}
	return fmt.Errorf("interface %s is not a %s but of type %s: choose another name: %w", o.Name, strings.ToUpper(o.driver()), kind, unix.EINVAL)
}

// manyQueues reports whether the interface was created for more than one queue.
func (o *opening) manyQueues() bool { return o.link.Flags&netlink.TUNTAP_MULTI_QUEUE != 0 }

// checkExisting checks that an existing interface has the queues and the MTU of the config, and no
// packet information before its frames.
func (o *opening) checkExisting() error {
	// TUNGETIFF cannot report this: IFF_NOFILTER has the same bit.
	if inUse := o.shared || len(o.fds) > 0; inUse && o.link.Flags&netlink.TUNTAP_NO_PI == 0 {
		return fmt.Errorf("interface %s is in use without IFF_NO_PI: the program that opens it first has to set this flag: %w", o.Name, unix.EBUSY)
	}
	if o.Queues > 1 && !o.manyQueues() {
		return fmt.Errorf("interface %s has a single queue (ip link del %s, then ip tuntap add dev %s mode %s multi_queue; or leave out queues=%d): %w",
			o.Name, o.Name, o.Name, o.driver(), o.Queues, unix.EINVAL)
	}
	if o.MTU != 0 && o.MTU != o.link.MTU {
		return fmt.Errorf("interface %s exists with MTU %d (ip link set %s mtu %d, or leave out mtu=%d): %w",
			o.Name, o.link.MTU, o.Name, o.MTU, o.MTU, unix.EINVAL)
	}
	return nil
}

// create checks that a missing interface may be created. Without Config.Create, attach does the rest.
func (o *opening) create() error {
	if o.link != nil {
		return nil
	}
	if err := o.checkRights(); err != nil || o.Create == nil {
		return err
	}
	return o.Create(o.Name, o.Queues > 1, func(name string, fd int) error {
		o.Name = name
		err := o.readLink()
		if err == nil {
			err = o.nl.LinkSetAlias(o.link, creatingAlias)
		}
		if err == nil { // not before it has the alias, in case the process is killed in between
			err = unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1)
		}
		o.created = err == nil // otherwise the interface goes with fd
		return err
	})
}

// checkRights returns an error unless this thread can create the interface.
func (c *Config) checkRights() error {
	if !netif.MayCreate() {
		return c.errRights()
	}
	return checkTunFile()
}

func (c *Config) errRights() error {
	return fmt.Errorf("creating interface %s needs the capability CAP_NET_ADMIN: run as root, or setcap cap_net_admin+ep on the program's file, or have root run: ip tuntap add dev %[1]s mode %s user %s: %w",
		strings.Replace(c.Name, "%d", "0", 1), c.driver(), netif.UserName(), unix.EPERM)
}

func checkTunFile() error {
	fd, err := netif.OpenTun()
	if err == nil {
		unix.Close(fd)
	}
	return err
}

// Probe returns an error unless Open can create an interface of the kind that c describes.
func Probe(c Config) error {
	if err := cmp.Or(netif.CheckFamilies(unix.AF_NETLINK), checkTunFile()); err != nil {
		return err
	}
	c.Name = "rt0"
	return c.checkRights()
}

// attach opens the queues. The first one creates an interface that is still missing.
func (o *opening) attach() error {
	flags := uint16(o.mode()) | unix.IFF_NO_PI
	if !o.Plain {
		flags |= unix.IFF_VNET_HDR
	}
	if o.Queues > 1 || o.link != nil && o.manyQueues() {
		flags |= unix.IFF_MULTI_QUEUE
	}
	if o.link == nil {
		if err := o.attachNew(flags); err != nil {
			return err
		}
	}
	for len(o.fds) < max(o.Queues, 1) {
		fd, got, err := Attach(o.Name, flags)
		for pause := time.Millisecond; err == unix.EBUSY && o.created && pause < time.Second; pause *= 2 {
			// No other program knows the interface yet. But a process may have been forked
			// without ForkLock while Create had it open, and not have reached its exec. C code
			// forks like that, and so does package os once, before its first process, to test
			// pidfds.
			time.Sleep(pause)
			fd, got, err = Attach(o.Name, flags)
		}
		if err != nil {
			return o.attachError(err)
		}
		o.fds = append(o.fds, fd)
		// The queue that was opened first has chosen the framing for all.
		hasHeader := got&unix.IFF_VNET_HDR != 0
		if o.Plain && hasHeader {
			return fmt.Errorf("interface %s is already open with another framing (vnet=on would fit): %w", o.Name, unix.EBUSY)
		}
		o.Plain = !hasHeader
	}
	return nil
}

// attachNew creates the interface with its first queue.
func (o *opening) attachNew(flags uint16) error {
	fd, _, err := Attach(o.Name, flags|unix.IFF_TUN_EXCL) // another process may have been faster
	if err == unix.EPERM {
		return o.errRights()
	}
	if err != nil {
		return o.attachError(err)
	}
	o.fds, o.created = append(o.fds, fd), true
	if o.Name, _, err = Describe(fd); err != nil {
		return fmt.Errorf("reading the name of the new interface: %w", err)
	}
	return o.readLink()
}

func (o *opening) attachError(err error) error {
	switch err {
	case unix.EBUSY:
		return fmt.Errorf("interface %s is in use by another process (lsof %s may tell which; or choose another name): %w", o.Name, netif.TunFile, err)
	case unix.E2BIG:
		return fmt.Errorf("interface %s has no more room for queues: %w", o.Name, err)
	case unix.EPERM:
		return fmt.Errorf("interface %s belongs to another user (ip -d link show %s): opening it needs the capability CAP_NET_ADMIN, or have root recreate it: ip tuntap add dev %s mode %s user %s: %w",
			o.Name, o.Name, o.Name, o.driver(), netif.UserName(), err)
	}
	return fmt.Errorf("opening interface %s: %w", o.Name, err)
}
