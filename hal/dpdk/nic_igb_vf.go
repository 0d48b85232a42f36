//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"cmp"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// When the PF of an igb VF restarts, it disables the VF until the VF starts again. DPDK shows little
// of that. The event is often lost, a start succeeds while the PF is down, and the link is only that
// of the PHY, which may stay up all the time. So the monitor, like Linux's igbvf, trusts the VF
// only while the PF responds in their mailbox.

// askPF reports whether the PF knows the VF. It may take a second. The caller holds d.mu, or has
// suspended the port.
//
// Only the requests for VLANs report a timeout of the mailbox. Removing VLAN 0 changes nothing.
func (d *device) askPF() bool {
	m := d.nic.monitor
	err := toError(C.rt_port_remove_vlan(d.port, 0))
	// A PF that tags the VF's packets refuses each request. One that has forgotten the VF refuses
	// the first, and ignores the next.
	if errors.Is(err, unix.EINVAL) {
		err = toError(C.rt_port_remove_vlan(d.port, 0))
	}
	m.lastAsked, m.pfRefuses = time.Now(), errors.Is(err, unix.EINVAL)
	return err == nil || m.pfRefuses
}

// mayHaveLostPF reports whether the link is down, or the PF no longer responds.
func (d *device) mayHaveLostPF() bool {
	m := d.nic.monitor
	switch {
	case !m.isUp.Load():
		return true
	case m.pfRefuses || time.Since(m.lastAsked) < resetInterval:
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.askPF()
}

// resetAfterPF waits for the link and the PF without a time limit, and then resets the VF.
func (d *device) resetAfterPF() error {
	for {
		if err := fatalError(C.rt_events_take(d.port, 0)); err != nil {
			return err
		}
		pause := linkInterval
		if C.rt_port_up(d.port) == 1 {
			// A PF responds only to a VF that has started after it.
			if C.rt_port_restart(d.port) == 0 && d.askPF() {
				if err := d.reset(); err != nil || d.askPF() {
					return err
				}
			}
			pause = resetInterval
		}
		if !d.nic.monitor.sleep(pause) {
			return hal.ErrClosed
		}
	}
}

// reopen closes the port and probes the NIC again, because only then does the driver ask the PF for
// the MAC address. The port may get another number. If the probe fails, the device has no port.
func (d *device) reopen() error {
	eal.Lock()
	defer eal.Unlock()
	if d.port != C.RT_NO_PORT {
		d.endEvents()
		C.rt_port_close_nic(d.port) // if the NIC stays open, the probe fails
		d.port = C.RT_NO_PORT
	}
	port, err := d.probePort()
	if err != nil {
		return err
	}
	d.port = C.uint16_t(port)
	for _, q := range d.queues {
		q.setPort(d.port)
	}
	if d.Promiscuous {
		err = toError(C.rt_port_set_promiscuous(d.port, 1))
	}
	return cmp.Or(err, toError(C.rt_port_set_allmulticast(d.port, 1)), d.beginEvents())
}

func (q *queue) setPort(port C.uint16_t) {
	q.rx.mu.Lock()
	q.rx.c.port = port
	q.rx.mu.Unlock()
	q.tx.mu.Lock()
	q.tx.c.port = port
	q.tx.mu.Unlock()
}
