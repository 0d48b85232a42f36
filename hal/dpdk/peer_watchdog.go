//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// watchdogEvery is how often a watchdog checks the peer.
const watchdogEvery = 200 * time.Millisecond

// A peerWatchdog checks that a port's peer still exists: an interface of the kernel, or the
// server of virtio_user. The port cannot work without this peer, and does not get a new one.
// DPDK does not report that the peer is gone: bursts go on, and move nothing.
type peerWatchdog struct {
	name, how string
	exists    func() bool // not called after Close

	stop chan struct{}
	once sync.Once // closes stop
	done sync.WaitGroup
}

// findPeer creates a watchdog if the port depends on a peer.
func (o *opening) findPeer() error {
	if o.driver == "net_virtio_user" {
		port := o.device.port
		o.device.watchdog = &peerWatchdog{
			name: "the server of " + valueOf(o.Args, o.pmd.socket), how: "closed, or killed", stop: make(chan struct{}),
			exists: func() bool { return C.rt_port_up(port) == 1 },
		}
		return nil
	}
	index := o.info.ifindex
	if o.isNIC || index == 0 || int32(index) < 0 {
		return nil
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("device %s: a socket to look at its interface: %w", o.Name, err)
	}
	o.undo = append(o.undo, func() { unix.Close(fd) })
	named := func() (string, error) {
		r, _ := unix.NewIfreq("")
		r.SetUint32(uint32(index))
		err := unix.IoctlIfreq(fd, unix.SIOCGIFNAME, r)
		return r.Name(), err
	}
	name, err := named()
	if err != nil {
		return fmt.Errorf("device %s: the name of its interface: %w", o.Name, err)
	}
	e := &peerWatchdog{name: "interface " + name, how: "deleted, or moved to another namespace", stop: make(chan struct{})}
	e.exists = func() bool { _, err := named(); return err != unix.ENODEV }
	if o.pmd.peerIsKernel {
		// A TAP keeps working in whatever namespace it is moved to, so its own descriptor is
		// checked.
		tap := int(C.rt_port_descriptor(o.device.port, 0))
		e.how = "deleted by ip-link?"
		e.exists = func() bool {
			r, _ := unix.NewIfreq("")
			return unix.IoctlIfreq(tap, unix.TUNGETIFF, r) != unix.EBADFD
		}
	}
	if o.driver == "net_af_xdp" { // it receives nothing without its program
		attached, release, err := watchXDP(int(index))
		if err != nil {
			return fmt.Errorf("device %s: %w", o.Name, err)
		}
		o.undo = append(o.undo, release)
		e.exists, e.how = attached, e.how+", or another tool has detached its XDP program"
	}
	o.device.watchdog = e
	return nil
}

// watch checks the peer until close. If the peer is gone, the device fails.
func (d *device) watch() {
	d.watchdog.done.Go(func() {
		tick := time.NewTicker(watchdogEvery)
		defer tick.Stop()
		for !d.peerGone() {
			select {
			case <-d.watchdog.stop:
				return
			case <-tick.C:
			}
		}
		d.fail(fmt.Errorf("dpdk: %s is gone (%s): open the device again: %w", d.watchdog.name, d.watchdog.how, unix.ENODEV))
	})
}

func (d *device) peerGone() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.closed && !d.watchdog.exists()
}

// close ends the checks and waits for the last one. It may be called again.
func (e *peerWatchdog) close() {
	e.once.Do(func() { close(e.stop) })
	e.done.Wait()
}
