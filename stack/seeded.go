package stack

import (
	"math/rand"
	"slices"
	"sync"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// seed returns the seed of a host whose runs must repeat: a simulated host, or a host on a
// [seeded.Device]. Every other host takes its random numbers from the operating system.
func (c *Config) seed() (seed uint64, isSeeded bool) {
	if c.Sim != nil {
		return c.Sim.Seed, true
	}
	for _, i := range c.Interfaces {
		if d, ok := hal.As[*seeded.Device](i.Device); ok {
			return d.Seed, true
		}
	}
	return 0, false
}

// avoidsTies reports whether the host is on a [seeded.Device] with AvoidsTies.
func (c *Config) avoidsTies() bool {
	return slices.ContainsFunc(c.Interfaces, func(i Interface) bool {
		d, ok := hal.As[*seeded.Device](i.Device)
		return ok && d.AvoidsTies
	})
}

// settle runs the due timers of a host on a [seeded.Device]. These timers announce the host's
// addresses. If the poller ran them, the announcements would race with the program's next step,
// such as opening another host.
func (e *engine) settle() {
	if _, isSeeded := e.cfg.seed(); !isSeeded || e.cfg.Sim != nil {
		return
	}
	e.loop.Do(func() {
		e.RunTurn(loop.ForWork)
		e.clock.Unfreeze()
	})
}

// breakTie does the work that is due at this instant, which would otherwise race with the caller's next
// step. It does nothing unless the host avoids ties.
func (e *engine) breakTie() {
	if e.cfg.avoidsTies() {
		e.settle()
	}
}

// lockedRand is a seeded random source with its own lock, because gVisor reads its random sources
// under different locks.
type lockedRand struct {
	mu sync.Mutex
	r  *rand.Rand
}

func (l *lockedRand) Seed(int64) { panic("gVisor does not seed its source") }

func (l *lockedRand) Int63() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.r.Int63()
}

func (l *lockedRand) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.r.Read(p)
}
