package tap

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"github.com/songgao/water"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// device is an open TAP.
type device struct {
	*tuntap.Device
	mac     hal.MAC
	steered int    // the number of queues over which the program of Config.Steer spreads; 0: none
	warning string // see hal.Info.Warning
}

func (d *device) Info() hal.Info {
	i := d.Device.Info()
	i.MAC, i.Warning = d.mac, netif.JoinWarnings(d.warning, i.Warning)
	return i
}

func open(c Config) (_ hal.Device, err error) {
	d := &device{mac: c.MAC}
	config := tuntap.Config{
		Name: c.Name, Owner: c.Owner, NetNS: c.NetNS, Hosts: c.Hosts, Queues: c.Queues, MTU: c.MTU,
		Persist: c.Persist, Plain: c.Plain, UDPGSO: c.udpGSO, NoUDPGSO: c.NoUDPGSO,
	}
	if len(c.FDs) > 0 {
		err = d.adopt(config, c.FDs, c.Steer)
	} else {
		config.Create = create
		config.Prepare = func(a tuntap.Attached) (undo func(), err error) {
			if err := d.chooseMAC(a.Name, a.MAC); err != nil {
				return nil, err
			}
			return d.steer(a, c.Steer), nil
		}
		d.Device, err = tuntap.Open(config)
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

// chooseMAC chooses the MAC address of our end, given that of the kernel's.
func (d *device) chooseMAC(ifname string, kernel []byte) error {
	if d.mac == (hal.MAC{}) {
		d.mac = stableMAC(ifname)
	}
	if string(d.mac[:]) == string(kernel) {
		return fmt.Errorf("%w: mac %v is that of the kernel's end of %s: the two ends need different ones", hal.ErrSpec, d.mac, ifname)
	}
	return nil
}

// create is the Create of [tuntap.Config], by the water library. The library cannot request virtio-net
// headers, and they cannot be turned on later on the same descriptor, so tuntap opens the interface
// again. The checks before the call avoid bugs of the library: it cuts off long names, attaches to an
// existing interface and resets its persistence, and leaks a descriptor if it fails.
func create(name string, manyQueues bool, keep func(name string, fd int) error) error {
	// No process is started until water's descriptor is closed. It would inherit the
	// descriptor and keep the interface busy: for good, since water does not set
	// close-on-exec, or at least from its fork to its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	ifce, err := water.New(water.Config{
		DeviceType: water.TAP,
		PlatformSpecificParams: water.PlatformSpecificParams{
			Name: name, MultiQueue: manyQueues,
		},
	})
	if err != nil {
		return fmt.Errorf("creating interface %s: %w", name, err)
	}
	defer ifce.Close()
	return onDescriptor(ifce, func(fd int) error { return keep(ifce.Name(), fd) })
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

func probe() error { return tuntap.Probe(tuntap.Config{}) }
