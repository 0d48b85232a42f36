package ringtail

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/stack"
)

// isSeeded reports whether Seed decides all random choices of a host with so many cores.
func (c *Config) isSeeded(cores int) bool {
	return cores <= 1 && c.isLoopbackInBubble()
}

// isLoopbackInBubble reports whether the host is on loopback: in a test's own synctest bubble.
func (c *Config) isLoopbackInBubble() bool {
	if seeded.InWorld.Load() || c.Device != nil || !hrtimer.IsVirtual(time.Now()) {
		return false
	}
	// The driver's name decides, because Info.InProcess is also true for TUN and WireGuard, which
	// have real peers.
	spec, err := hal.ParseSpec(c.HAL)
	return err == nil && spec.Driver == "loopback"
}

// seedFor returns the seed of the host on dev. If the test has left Seed open, a search of -sim.all
// gives each host its own. It does not depend on the schedule, so shrinking keeps the losses.
func (c *Config) seedFor(dev hal.Device) uint64 {
	search := seeded.Search.Load()
	if c.Seed != 0 || search == nil || !c.isLoopbackInBubble() {
		return c.Seed
	}
	sum := fnv.New64a()
	fmt.Fprint(sum, search.Seed, dev.Info().MAC)
	return sum.Sum64()
}

// joinSearch describes a new host on dev to the search of -sim.all, if there is one.
func (h *Host) joinSearch(c *Config, dev hal.Device, faults wrap.Faults) {
	search := seeded.Search.Load()
	if search == nil || !c.isLoopbackInBubble() {
		return
	}
	hasOwnSeed := c.Seed != 0
	if !hasOwnSeed {
		name := c.Name
		if !c.isOnTestNetwork() { // a test of package ringtailtest knows its hosts only by name
			name = strings.TrimSpace(fmt.Sprintln(c.Name, c.HAL, c.Addrs))
		}
		search.Seeded(name, c.seedFor(dev))
	}
	linkDelay := 2 * c.test.LinkDelay // the peer's frames take as long
	linkLoses := c.test.LinkLoses
	h.reportFaults = func(f wrap.Faults) {
		loses := f.Drop > 0 || f.Corrupt > 0 || f.Rate > 0 // a rate has a queue, which may overflow
		search.Faulty(roundTripDelay(f)+linkDelay, hasOwnSeed, loses || linkLoses)
	}
	if injectsFaults(c.Faults) || c.test.AddLink != nil {
		h.reportFaults(faults)
	}
}

// roundTripDelay returns the time that a host's faults add to each of its round trips.
func roundTripDelay(f wrap.Faults) time.Duration {
	if f.Dir == wrap.Both {
		return 2 * f.Delay
	}
	return f.Delay
}

// takeTurns keeps the frames of different senders apart, because frames that arrive at one instant
// race. A device sends only in those nanoseconds whose lowest byte equals the last byte of its MAC
// address. That begins when the wire has a third device. Until then each receiver has only one
// sender, so a test of two hosts can compare times exactly.
func takeTurns(dev hal.Device) hal.Device {
	wire, ok := hal.As[interface{ Peers() int }](dev)
	if !ok {
		return dev
	}
	turn, isShared := dev.Info().MAC[5], false
	delayed := wrap.Inject(dev, wrap.InjectOptions{})
	delayed.Add(func(_ []byte, dir wrap.Dir, now time.Time, _ *rand.Rand) wrap.Verdict {
		if dir != wrap.Tx {
			return wrap.Pass
		}
		isShared = isShared || wire.Peers() > 1 // it stays true, so that frames keep their order
		if !isShared {
			return wrap.Pass
		}
		return wrap.Deliver(time.Duration(turn - byte(now.UnixNano())))
	})
	return delayed
}

// seedHost changes the configuration of a host with one interface so that its runs repeat.
// avoidsTies is for [seeded.Device].
func seedHost(config *stack.Config, seed uint64, avoidsTies bool) {
	dev := config.Interfaces[0].Device
	// Another host with the same seed, or this host after a restart, must choose other ports.
	sum := fnv.New64a()
	fmt.Fprint(sum, seed, dev.Info().MAC, time.Now().UnixNano())
	config.Interfaces[0].Device = &seeded.Device{Device: dev, Seed: sum.Sum64(), AvoidsTies: avoidsTies}
	// Go's scheduler would decide whether a deferred ACK joins the response.
	config.Prompt = true
}
