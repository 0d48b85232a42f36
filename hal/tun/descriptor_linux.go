package tun

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
)

// A descriptorDevice reads and writes a descriptor in the host's own turn, as a TAP does.
type descriptorDevice struct {
	ethernet iplink.Ethernet
	info     hal.Info
	queue    *tuntap.Queue
	closing  sync.Once
}

// newDescriptorDevice returns a device that owns fd. It sets f.Driver and f.Ethernet.
func newDescriptorDevice(fd int, f tuntap.Format, rxOffloads hal.Offload) *descriptorDevice {
	d := &descriptorDevice{ethernet: iplink.NewEthernet(), info: asTunnel(f.Info())}
	d.info.MAC, d.info.Queues, d.info.RxOffloads = d.ethernet.MAC, 1, rxOffloads
	f.Driver, f.Ethernet = d.info.Driver, &d.ethernet
	d.queue = tuntap.NewQueue(fd, f)
	return d
}

// openDescriptor returns a device on a descriptor that other code has opened. If it fails, the
// caller closes fd.
func openDescriptor(fd, mtu int) (hal.Device, error) {
	name, flags, err := tuntap.Describe(fd)
	switch {
	case err == unix.EBADFD:
		return nil, fmt.Errorf("it belongs to no interface: attach it with TUNSETIFF first: %w", err)
	case err != nil: // it is a socket, or Android forbids the request
		name = fmt.Sprint("fd", fd)
	case flags&unix.IFF_TAP != 0:
		return nil, fmt.Errorf("interface %s is a TAP: open it as tap:?fd=N: %w", name, unix.EINVAL)
	case flags&unix.IFF_VNET_HDR != 0:
		return nil, fmt.Errorf("interface %s has a header before each packet: open it without IFF_VNET_HDR, or as tun:%[1]s: %w", name, unix.EINVAL)
	default:
		// An earlier program may have left offloads on. Android forbids this request, but its
		// interfaces are new.
		_, _ = tuntap.SetOffloads(fd, false)
	}
	return newDescriptorDevice(fd, tuntap.Format{Name: name, MTU: mtu}, 0), nil
}

func (d *descriptorDevice) Info() hal.Info { return d.info }

// Stats implements [hal.Counting].
func (d *descriptorDevice) Stats() hal.Stats { return tuntap.Stats(d.queue) }

func (d *descriptorDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	if d.queue.Rx.Closed() {
		return nil, nil, hal.ErrClosed
	}
	if i != 0 {
		return nil, nil, fmt.Errorf("tun: no queue %d: there is one", i)
	}
	return &d.queue.Rx, &d.queue.Tx, nil
}

func (d *descriptorDevice) Close() (err error) {
	d.closing.Do(func() { err = d.queue.Close() })
	d.queue.Wake()
	return err
}
