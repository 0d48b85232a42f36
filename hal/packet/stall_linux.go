package packet

import (
	"fmt"
	"time"
)

// At a GSO packet that a virtio-net header cannot describe, most kernels leave the packet's slot of a
// TPACKET_V2 ring claimed (tpacket_rcv). They then drop all later packets, and the socket never becomes readable.
// Only the socket's statistics show such a stall, and only a new ring ends it.

// stallCheckInterval is the time between two checks of a device's rings.
const stallCheckInterval = time.Second

// watchRings starts the periodic checks, if a queue has a ring of slots. Close stops them.
func (d *device) watchRings() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hasSlots {
		d.stallCheck = time.AfterFunc(stallCheckInterval, d.checkRings)
	}
}

// checkRings replaces the rings that have stalled, and schedules the next check.
func (d *device) checkRings() {
	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return
	}
	d.countKernelDrops()
	hasFailed := false
	for _, q := range d.queues {
		if slots, ok := q.rx.(*slotQueue); ok && slots.replaceStalledRing() != nil {
			hasFailed = true
		}
	}
	if !hasFailed {
		d.stallCheck.Reset(stallCheckInterval)
	}
	d.mu.Unlock()
	if hasFailed {
		d.notify()
	}
}

// takeDrops also notices a stall: the ring was empty, and the kernel has since dropped packets and stored none.
func (q *slotQueue) takeDrops() uint32 {
	fd := q.Lock()
	defer q.Unlock()
	if fd < 0 || q.failure != nil {
		return 0
	}
	stored, dropped := takeStatistics(fd)
	isEmpty := !q.ring.at(0).isFilled()
	if q.wasEmpty && isEmpty && stored == 0 && dropped > 0 {
		q.isStalled = true
	}
	q.wasEmpty = isEmpty
	return dropped
}

// replaceStalledRing gives the queue a new ring if its ring has stalled. After an error, Rx returns that error.
//
// The kernel swaps the socket with the last one of its fanout group. QueueOf is then wrong for these two queues,
// which costs a host only speed.
func (q *slotQueue) replaceStalledRing() error {
	fd := q.Lock()
	defer q.Unlock()
	if !q.isStalled {
		return nil
	}
	q.isStalled = false
	q.hasStalled.Store(true)
	if err := q.ring.replace(fd); err != nil {
		q.failure = fmt.Errorf("packet: the receive ring of interface %s has stalled, and could not be replaced: "+
			"open the device again with ring=off: %w", q.ifname, err)
	}
	return q.failure
}

// stallWarning returns a warning if a ring has been replaced.
func (d *device) stallWarning() string {
	if !d.hasStalled.Load() {
		return ""
	}
	return fmt.Sprintf("the receive ring of interface %s has lost packets (rx-queue-full) although it was empty, and was replaced: "+
		"a GSO packet that a virtio-net header cannot describe stalls the ring, and with ring=off only that packet is lost", d.ifname)
}
