//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"cmp"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// A host asks for a queue for each core. The port or the memory may allow fewer. Closing a NIC
// resets it, so the number of queues is lowered while the port is open.

// QueueLimit returns why the device has fewer queues than the host asked for, or nil.
func (d *device) QueueLimit() error { return d.queueLimit }

// canLowerQueues reports whether the port can get fewer queues without being created again.
func (p plan) canLowerQueues() bool { return p.acceptsFewer && p.pmd.queues == "" && p.Queues > 1 }

// fewerQueues returns the number of queues for the next attempt after an error.
func fewerQueues(queues int, why error) int {
	if errors.Is(why, unix.ENOMEM) { // such an attempt is slow, because it fills all memory
		return queues - max(1, queues/8)
	}
	return queues - 1
}

// fitQueues checks the number of queues against the port's limit.
func (o *opening) fitQueues(most int) error {
	o.Queues = max(o.Queues, 1)
	switch {
	case o.Queues <= most:
	case o.canLowerQueues() && most > 0:
		o.Queues = most
		o.device.queueLimit = fmt.Errorf("device %s has no more queues: use --cores %d", o.Name, most)
	default:
		return fmt.Errorf("device %s has %d queues at most (queues=%d): %w", o.Name, most, o.Queues, unix.EINVAL)
	}
	return nil
}

// configureQueues sets up as many queues as the port accepts. It may refuse a number below its
// limit: vmxnet3 before hardware version 6 needs a power of two.
func (o *opening) configureQueues() error {
	d := o.device
	err := d.configure()
	for err != nil && o.canLowerQueues() {
		d.queueLimit = fmt.Errorf("device %s has refused %d queues: %w", o.Name, o.Queues, err)
		o.Queues = fewerQueues(o.Queues, err)
		d.setup.queues = C.uint16_t(o.Queues)
		err = d.configure()
	}
	return err
}

// ringMemory is how many bytes of DPDK's memory a driver may need for the rings of one queue.
const ringMemory = 512 << 10

// createPool creates the buffers of the port, for as many of its queues as the memory allows.
func (o *opening) createPool() (*pool, error) {
	var firstErr error // its remedy is enough for all queues
	for o.canLowerQueues() && o.Mbufs == 0 {
		rings := C.rt_eal_alloc(C.size_t(o.Queues * ringMemory)) // the pool must leave this much
		p, err := o.createPoolNearNIC()
		C.rt_eal_free(rings)
		if err == nil {
			return p, nil
		}
		firstErr = cmp.Or(firstErr, err)
		o.device.queueLimit = firstErr
		o.Queues = fewerQueues(o.Queues, err)
	}
	return o.createPoolNearNIC()
}

// createPoolNearNIC creates the buffers. A NIC's buffers lie on its NUMA node if possible.
func (o *opening) createPoolNearNIC() (*pool, error) {
	d := o.device
	if o.isNIC && o.info.node != C.RT_ANY_NODE {
		if p, err := newPool(d.plan, d.room, o.info.node); err == nil {
			return p, nil
		}
	}
	p, err := newPool(d.plan, d.room, C.RT_ANY_NODE)
	if err == nil && o.isNIC && o.info.node != C.RT_ANY_NODE {
		o.warnf("the buffers are not on the NIC's NUMA node, which is slower: reserve hugepages in /sys/devices/system/node/node%d/hugepages", o.info.node)
	}
	return p, err
}
