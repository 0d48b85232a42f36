//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// linkInterval is the time between two queries of a NIC's link.
const linkInterval = 100 * time.Millisecond

// A monitor is the state of the goroutine that follows the link of a NIC, and resets the NIC. A
// query of the link may be a slow command to the firmware, so all other code reads the cached
// state.
type monitor struct {
	isUp   atomic.Bool
	resets atomic.Uint64
	mac    atomic.Pointer[hal.MAC] // that a reset has given to the NIC; nil: it has settings.mac

	stop chan struct{}
	once sync.Once // closes stop
	done chan struct{}

	// These fields belong to the goroutine.
	lastReset time.Time // when it ended
	lastAsked time.Time // when the PF of an igb VF was last asked
	pfRefuses bool      // that PF has refused the request, and would log each further one

	mu     sync.Mutex
	events []string // for TakeEvents
}

// keptEvents is how many events wait for a host, at most.
const keptEvents = 32

// startMonitor follows the NIC until Close, or until the device fails.
func (d *device) startMonitor() {
	m := &monitor{stop: make(chan struct{}), done: make(chan struct{})}
	d.nic.monitor = m
	check := d.checkNIC
	if d.nic.bond != nil {
		check = d.checkBond
	}
	d.updateLink()
	go func() {
		defer close(m.done)
		defer d.outlastRecoveries()
		defer m.isUp.Store(false)
		for m.sleep(linkInterval) {
			C.rt_events_run_timers()
			if err := check(); err != nil {
				d.suspend()
				d.fail(fmt.Errorf("dpdk: %s: %w", d.Name, err))
				return
			}
			d.updateLink()
		}
	}()
}

func (d *device) updateLink() {
	var isUp bool
	if d.nic.bond != nil {
		isUp = d.nic.bond.update(d.port, d.nic.monitor.reportf)
	} else {
		isUp = d.queryLink() == hal.LinkUp
	}
	d.nic.monitor.isUp.Store(isUp)
}

// sleep waits for some time. It returns false at once if the device is being closed.
func (m *monitor) sleep(duration time.Duration) bool {
	select {
	case <-m.stop:
		return false
	case <-time.After(duration):
		return true
	}
}

// closeWait is how long Close waits for a driver that is resetting its NIC.
const closeWait = 500 * time.Millisecond

// stopMonitor ends the monitor and waits for it. It returns false if a reset keeps the monitor
// busy. It may be called again.
func (d *device) stopMonitor() bool {
	m := d.nic.monitor
	m.once.Do(func() { close(m.stop) })
	for {
		select {
		case <-m.done:
			return true
		case <-time.After(closeWait):
		}
		d.mu.Lock()
		isResetting := d.isResetting
		d.mu.Unlock()
		if isResetting {
			return false
		}
	}
}

// closeAfterReset closes the queues now, and the port when the monitor has ended. A driver cannot
// be interrupted, and may need many seconds for a reset.
func (d *device) closeAfterReset() {
	d.closeQueues()
	go func() {
		<-d.nic.monitor.done
		if err := d.closeOnce(); err != nil && d.Log != nil {
			d.Log.Warn(err.Error())
		}
	}()
}

func (m *monitor) link() hal.Link {
	if m.isUp.Load() {
		return hal.LinkUp
	}
	return hal.LinkDown
}

// reportf adds an event for TakeEvents.
func (m *monitor) reportf(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events = append(m.events[max(0, len(m.events)+1-keptEvents):], fmt.Sprintf(format, args...))
}

// TakeEvents returns what has happened to a NIC since the last call. A host logs the events, and
// then announces its addresses. It could miss a short reset if it only looked at Info.
func (d *device) TakeEvents() []string {
	m := d.nic.monitor
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	events := m.events
	m.events = nil
	return events
}

// NegotiatesLink tells a host to wait for the carrier of a NIC.
func (d *device) NegotiatesLink() bool { return d.isNIC }
