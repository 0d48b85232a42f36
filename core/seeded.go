package core

import (
	"fmt"
	"hash/fnv"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/stack"
)

// isSeeded reports whether Seed decides all random choices of a host with so many cores.
func (c *Config) isSeeded(cores int) bool {
	if seeded.InWorld.Load() || c.Device != nil || cores > 1 || !hrtimer.IsVirtual(time.Now()) {
		return false
	}
	// The driver's name decides, because Info.InProcess is also true for TUN and WireGuard, which
	// have real peers.
	spec, err := hal.ParseSpec(c.HAL)
	return err == nil && spec.Driver == "loopback"
}

// seedHost changes the configuration of a host with one interface so that its runs repeat.
func seedHost(config *stack.Config, seed uint64) {
	dev := config.Interfaces[0].Device
	// Another host with the same seed, or this host after a restart, must choose other ports.
	sum := fnv.New64a()
	fmt.Fprint(sum, seed, dev.Info().MAC, time.Now().UnixNano())
	config.Interfaces[0].Device = &seeded.Device{Device: dev, Seed: sum.Sum64()}
	// Go's scheduler would decide whether a deferred ACK joins the response.
	config.Prompt = true
}
