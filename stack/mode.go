package stack

import (
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// modeOf decides which machinery a core runs, from its configuration and its share of the devices.
// docs/internals/architecture.md, "Modes", shows the result for each kind of host.
func modeOf(c *Config) loop.Mode {
	m := loop.Mode{
		Simulated:   c.Sim != nil,
		BlockThread: c.BlockThread,
		CallsWait:   c.TCP == TCPRingtail, // on gVisor's TCP, reads and writes need a turn anyway
		Eager:       c.Cores > 1,
		Punctual:    c.avoidsTies(),
	}
	if m.Simulated {
		return m
	}
	m.Defers = !c.Foreign && !c.Forward && !c.Prompt
	// BlockThread is for goroutines that are locked to their threads. They lead, since parking
	// would cost them a switch of threads.
	m.CallsPark = !c.BlockThread
	m.ReceivesFirst = true
	for _, i := range c.Interfaces {
		rx, _, _ := i.Device.Queue(0) // the loop reports an error
		_, hasDescriptor := hal.As[hal.Pollable](rx)
		_, notifies := hal.As[hal.Notifier](rx)
		looker, isPolled := hal.As[hal.Looker](rx)
		if hasDescriptor {
			m.ReceivesFirst = false // that would cost a system call
		} else if !notifies && len(c.Interfaces) == 1 && i.Device.Info().Queues == 1 {
			m.Looker = looker
		}
		// Any other device is filled by a goroutine, which gets no CPU either in a busy process.
		if hasDescriptor || isPolled {
			m.HasRing = true
			m.HasWatchdog = m.HasWatchdog || !i.Device.Info().PointToPoint // a phone must sleep
		}
	}
	m.InRealTime = m.HasRing || !hrtimer.IsVirtual(time.Now())
	return m
}
