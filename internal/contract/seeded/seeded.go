// Package seeded lets package core ask package stack for a deterministic host outside the
// simulator.
package seeded

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
)

// A Device makes its host derive ports, sequence numbers and all other random numbers from Seed. A
// peer can predict those numbers, so the device must be an in-memory link in a testing/synctest
// bubble.
type Device struct {
	hal.Device
	Seed uint64
}

// Unwrap returns the wrapped device.
func (d *Device) Unwrap() hal.Device { return d.Device }

// InWorld is set by package sim while a world runs. A host that is opened during that time gets no
// [Device], because the world's seed decides the host's random numbers, and released seeds must
// keep their schedules.
var InWorld atomic.Bool

// Search is the seed of the run while a test of -sim.all is in a synctest bubble of its own, and
// otherwise nil. InWorld is false meanwhile.
var Search atomic.Pointer[uint64]
