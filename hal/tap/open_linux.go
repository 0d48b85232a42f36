package tap

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/songgao/water"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// creatingAlias is the alias of an interface (ip-link(8) shows it) while it is being
// created. For a moment the interface has to persist without an open descriptor. If the
// process is killed then, it leaves the interface behind, and the next Open recognises it by
// the alias.
const creatingAlias = "ringtail: being created"

// queueLen is the length of the kernel's queue towards us, in packets, for each queue of an
// interface that is created. A TAP does not hold senders back; it drops packets when the queue
// is full. A peer may send two packets for each of its connections at once: the
// acknowledgement of the last answer and the next request. So the kernel's default of 1000 is
// too short for a thousand connections. Each packet may be a GSO packet, so a much longer
// queue could take much memory if the program does not read.
const queueLen = 4096

// creating lets one goroutine at a time look up a name and create the interface.
var creating sync.Mutex

func open(c Config) (hal.Device, error) {
	if len(c.FDs) > 0 {
		return adopt(c)
	}
	var dev *device
	err := netif.InNetNS(c.NetNS, func() error {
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
	if err != nil {
		return nil, err
	}
	return dev, nil
}

// opening is the state of an Open, which runs in the interface's namespace.
type opening struct {
	Config
	nl         *netlink.Handle
	link       *netlink.Tuntap
	created    bool    // by this Open, or by a process that was killed while creating it
	shared     bool    // other descriptors have queues of it open
	steered    bool    // it has the steering program
	warning    string  // see hal.Info.Warning
	kernel     hal.MAC // of the kernel's end, for inherited descriptors
	fds        []int   // of the queues that are attached so far
	format     tuntap.Format
	rxOffloads hal.Offload // of packets from the kernel
	undo       []func()    // restore an interface that existed before
}

func (o *opening) open() (*device, error) {
	creating.Lock()
	defer creating.Unlock()
	owner, err := netif.UserID(o.Owner)
	if err != nil {
		return nil, err
	}
	finish := func() error { return o.finish(owner) }
	address := func() error { return o.address(o.link.HardwareAddr) }
	for _, step := range []func() error{o.find, o.create, o.attach, o.setFraming, o.steer, finish, o.configure, address} {
		if err := step(); err != nil {
			o.abandon(err)
			return nil, err
		}
	}
	return newDevice(o), nil
}

// address chooses the MAC address of our end, given that of the kernel's.
func (o *opening) address(kernel []byte) error {
	if o.MAC == (hal.MAC{}) {
		o.MAC = stableMAC(o.Name)
	}
	if string(o.MAC[:]) == string(kernel) {
		return fmt.Errorf("%w: mac %v is that of the kernel's end of %s: the two ends need different ones", hal.ErrSpec, o.MAC, o.Name)
	}
	return nil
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
	if o.Name == "" {
		o.Name = "rt%d"
	}
	if strings.Contains(o.Name, "%") {
		return nil
	}
	link, err := o.nl.LinkByName(o.Name)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("looking for interface %s: %w", o.Name, err)
	}
	tap, ok := link.(*netlink.Tuntap)
	if !ok || tap.Mode != netlink.TUNTAP_MODE_TAP {
		kind := link.Type()
		if ok {
			kind = "TUN, which carries IP packets and no Ethernet frames"
		}
		return fmt.Errorf("interface %s is not a TAP but of type %s: choose another name: %w", o.Name, kind, unix.EINVAL)
	}
	o.link, o.shared = tap, tap.Queues+tap.DisabledQueues > 0
	if tap.Alias != creatingAlias || o.shared {
		return o.checkExisting()
	}
	o.created = true
	if o.manyQueues() != (o.Queues > 1) {
		// It was left with another number of queues: create it again.
		if err := o.nl.LinkDel(tap); err != nil {
			return fmt.Errorf("removing interface %s, which a killed process left: %w", o.Name, err)
		}
		o.link = nil
	}
	return nil
}

// manyQueues reports whether the interface was created for more than one queue.
func (o *opening) manyQueues() bool { return o.link.Flags&netlink.TUNTAP_MULTI_QUEUE != 0 }

// checkExisting checks that an existing interface has the queues and the MTU of the config, and no
// packet information before its frames.
func (o *opening) checkExisting() error {
	// TUNGETIFF cannot report this: IFF_NOFILTER has the same bit.
	if inUse := o.shared || len(o.FDs) > 0; inUse && o.link.Flags&netlink.TUNTAP_NO_PI == 0 {
		return fmt.Errorf("interface %s was opened without IFF_NO_PI: the program that opens it first has to set this flag: %w", o.Name, unix.EINVAL)
	}
	if o.Queues > 1 && !o.manyQueues() {
		return fmt.Errorf("interface %s has a single queue (ip link del %s, then ip tuntap add dev %s mode tap multi_queue; or leave out queues=%d): %w",
			o.Name, o.Name, o.Name, o.Queues, unix.EINVAL)
	}
	if o.MTU != 0 && o.MTU != o.link.MTU {
		return fmt.Errorf("interface %s exists with MTU %d (ip link set %s mtu %d, or leave out mtu=%d): %w",
			o.Name, o.link.MTU, o.Name, o.MTU, o.MTU, unix.EINVAL)
	}
	return nil
}

// create creates the interface by the water library, if it does not exist. The library
// cannot request virtio-net headers, and they cannot be turned on later on the same
// descriptor. So create makes an interface that persists, and attach opens it again. The
// checks before the call avoid faults of the library: it cuts off long names, attaches to an
// existing interface and resets its persistence, and leaks a descriptor if it fails.
func (o *opening) create() error {
	if o.link != nil {
		return nil
	}
	if !netif.MayCreate() {
		name := strings.Replace(o.Name, "%d", "0", 1)
		return fmt.Errorf("creating interface %s needs the capability CAP_NET_ADMIN: run as root, or setcap cap_net_admin+ep on the program's file, or have root run: ip tuntap add dev %s mode tap user %s: %w",
			name, name, netif.UserName(), unix.EPERM)
	}
	if fd, err := openClone(); err != nil {
		return err
	} else {
		unix.Close(fd)
	}
	// No process is started until water's descriptor is closed. It would inherit the
	// descriptor and keep the interface busy: for good, since water does not set
	// close-on-exec, or at least from its fork to its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	ifce, err := water.New(water.Config{
		DeviceType: water.TAP,
		PlatformSpecificParams: water.PlatformSpecificParams{
			Name: o.Name, MultiQueue: o.Queues > 1,
		},
	})
	if err != nil {
		return fmt.Errorf("creating interface %s: %w", o.Name, err)
	}
	defer ifce.Close()
	o.Name = ifce.Name()
	if err = o.readLink(); err == nil {
		err = o.nl.LinkSetAlias(o.link, creatingAlias)
	}
	if err == nil { // not before it has the alias, in case the process is killed in between
		err = onDescriptor(ifce, func(fd int) error { return unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 1) })
	}
	o.created = err == nil // otherwise the interface goes with ifce
	return err
}

// onDescriptor calls f with the descriptor of a water interface.
func onDescriptor(ifce *water.Interface, f func(fd int) error) error {
	file, ok := ifce.ReadWriteCloser.(*os.File)
	if !ok {
		return errors.New("package water does not expose its descriptor")
	}
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	if e := conn.Control(func(fd uintptr) { err = f(int(fd)) }); e != nil {
		return e
	}
	return err
}

// readLink reads the state of the interface.
func (o *opening) readLink() error {
	link, err := o.nl.LinkByName(o.Name)
	if err != nil {
		return fmt.Errorf("interface %s: %w", o.Name, err)
	}
	tap, ok := link.(*netlink.Tuntap)
	if !ok {
		return fmt.Errorf("interface %s is not a TAP: %w", o.Name, unix.EINVAL)
	}
	o.link = tap
	return nil
}

// attach opens the queues.
func (o *opening) attach() error {
	flags := uint16(unix.IFF_TAP | unix.IFF_NO_PI)
	if !o.Plain {
		flags |= unix.IFF_VNET_HDR
	}
	if o.manyQueues() {
		flags |= unix.IFF_MULTI_QUEUE
	}
	for range max(o.Queues, 1) {
		fd, got, err := attach(o.Name, flags)
		for pause := time.Millisecond; err == unix.EBUSY && o.created && pause < time.Second; pause *= 2 {
			// No other program knows the interface yet. But a process may have been forked
			// without ForkLock while water had it open, and not have reached its exec. C code
			// forks like that, and so does package os once, before its first process, to test
			// pidfds.
			time.Sleep(pause)
			fd, got, err = attach(o.Name, flags)
		}
		if err != nil {
			return o.attachError(err)
		}
		o.fds = append(o.fds, fd)
		if (got^flags)&unix.IFF_VNET_HDR != 0 {
			return fmt.Errorf("interface %s is already open with another framing (vnet=%s would fit): %w", o.Name, onOff(o.Plain), unix.EBUSY)
		}
	}
	return nil
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

func (o *opening) attachError(err error) error {
	switch err {
	case unix.EBUSY:
		return fmt.Errorf("interface %s is in use by another process (lsof %s may tell which; or choose another name): %w", o.Name, clone, err)
	case unix.E2BIG:
		return fmt.Errorf("interface %s has no more room for queues: %w", o.Name, err)
	case unix.EPERM:
		return fmt.Errorf("interface %s belongs to another user (ip -d link show %s): opening it needs the capability CAP_NET_ADMIN, or have root recreate it: ip tuntap add dev %s mode tap user %s: %w",
			o.Name, o.Name, o.Name, netif.UserName(), err)
	}
	return fmt.Errorf("opening interface %s: %w", o.Name, err)
}

// setFraming sets the virtio-net header and the offloads of the descriptors. If the interface is
// open elsewhere with that header, setFraming reads the header's length and assumes the offloads.
func (o *opening) setFraming() (err error) {
	o.format = tuntap.Format{Name: o.Name}
	fd := o.fds[0]
	switch {
	case o.shared && !o.Plain: // the other descriptors depend on the header that is set
		o.format.Header, err = tuntap.HeaderLen(fd)
		o.rxOffloads, o.format.Offloads = hal.Csum|hal.TSO4|hal.TSO6|hal.USO, hal.Csum|hal.TSO4|hal.TSO6
	default:
		if !o.Plain {
			o.format.Header = offload.VirtioLen
			err = unix.IoctlSetPointerInt(fd, unix.TUNSETVNETHDRSZ, offload.VirtioLen)
		}
		if err == nil {
			o.rxOffloads, err = tuntap.SetOffloads(fd, !o.Plain)
			o.format.Offloads = o.rxOffloads
		}
		if err == nil && !o.created && !o.Plain {
			o.undo = append(o.undo, func() { _, _ = tuntap.SetOffloads(fd, false) })
		}
	}
	if err != nil {
		return fmt.Errorf("interface %s: offloads: %w", o.Name, err)
	}
	return nil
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
	if err == nil && !o.Persist {
		what, err = "persistence", unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 0)
	}
	if err == nil {
		what, err = "alias", o.nl.LinkSetAlias(o.link, "")
	}
	if err != nil {
		return fmt.Errorf("interface %s: setting its %s: %w", o.Name, what, err)
	}
	return o.readLink()
}

func probe() error {
	if err := netif.CheckFamilies(unix.AF_NETLINK); err != nil {
		return err
	}
	fd, err := openClone()
	if err != nil {
		return err
	}
	unix.Close(fd)
	if !netif.MayCreate() {
		return fmt.Errorf("creating an interface needs the capability CAP_NET_ADMIN (run as root, or setcap cap_net_admin+ep on the program's file); one made by ip tuntap add dev NAME mode tap user %s works without: %w",
			netif.UserName(), unix.EPERM)
	}
	return nil
}
