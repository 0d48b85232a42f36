package sim

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
	"github.com/ringtail-net/ringtail/sim/internal/process"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// quietHook is a method that the overlay adds to the runtime, in added/quiet.go.txt. It comes with
// testingHooks.
var quietHook, _ = any(new(runtime.Func)).(interface {
	RingtailAtQuiet(interval int64, prefix string, report func())
})

const (
	// sleeperPackage has the one timer of Go's runtime with which a host waits for its own timers.
	sleeperPackage = "github.com/ringtail-net/ringtail/hal."

	// quietInterval is the virtual time between two searches for a deadlock.
	quietInterval = time.Hour

	// answeredSegments is how many segments of keep-alives show that a connection lasts. A link
	// that loses half of its frames ends the connection much sooner.
	answeredSegments = 1000

	// longRoundTrip is the round trip that few preemptions outlast. If both ends add it, none does.
	longRoundTrip = decision.MaxStall / 2
)

// bubbleHosts follows the hosts in a test's own bubble, and finds the deadlocks that their
// keep-alives hide from Go. Like an [ownBubble], it is hidden from the race detector.
type bubbleHosts struct {
	newest      *bubbleHost
	idle        []seeded.Conns // of each host, from when findDeadlock first found them idle
	hasFaults   bool           // a host has been given faults, and the search has chosen its seed
	hasOwnSeed  bool           // a host has been given faults, and the test has chosen its seed
	losesFrames bool           // the faults of a host can lose frames
	maxDelay    time.Duration  // the most that the faults of one host have added to a round trip
	deadlocked  func()         // does not return
}

type bubbleHost struct {
	seeded.Host
	older *bubbleHost
}

//go:norace
func (s *bubbleHosts) add(h seeded.Host) {
	if s.newest == nil {
		quietHook.RingtailAtQuiet(int64(quietInterval), sleeperPackage, s.findDeadlock)
	}
	s.newest = &bubbleHost{Host: h, older: s.newest}
}

func noteHostSeed(name string, seed uint64) {
	runner.NoteHostSeed(fmt.Sprintf("%s: Seed: %d", name, seed))
}

func noteLink(link seeded.Link) {
	defer process.Leave()() // a system call of the process would wake some of its goroutines
	runner.NoteLink(link)
}

//go:norace
func (s *bubbleHosts) noteFaults(delay time.Duration, hasOwnSeed, losesFrames bool) {
	s.maxDelay = max(s.maxDelay, delay)
	switch {
	case hasOwnSeed && !s.hasOwnSeed:
		s.hasOwnSeed = true
		runner.NoteHostFaults(hasOwnSeed)
	case !hasOwnSeed && !s.hasFaults:
		s.hasFaults = true
		runner.NoteHostFaults(hasOwnSeed)
	}
	if losesFrames && !s.losesFrames {
		s.losesFrames = true
		defer process.Leave()()
		runner.NoteHostLosses()
	}
}

// reportBlindSpots tells the search which settings of the hosts have hidden races from it.
//
//go:norace
func (s *bubbleHosts) reportBlindSpots() {
	if !s.hasFaults && !s.hasOwnSeed {
		return
	}
	var spots runner.BlindSpots
	if !s.hasFaults {
		spots |= runner.FixedSeeds
	}
	if s.maxDelay >= longRoundTrip {
		spots |= runner.LongRoundTrip
	}
	defer process.Leave()() // a system call of the process would wake some of its goroutines
	runner.NoteBlindSpots(spots)
}

// findDeadlock is called while the program waits without a timer. If all hosts are idle, only the
// failure of a connection can wake the program. It is a deadlock if the same connections are still
// idle after each of them has exchanged many keep-alives.
//
//go:norace
func (s *bubbleHosts) findDeadlock() {
	var now []seeded.Conns
	for h := s.newest; h != nil; h = h.older {
		conns, isIdle := h.IdleConns()
		if !isIdle {
			s.idle = nil
			return
		}
		now = append(now, conns)
	}
	switch {
	case !allHaveReceived(s.idle, now, 0):
		s.idle = now
	case allHaveReceived(s.idle, now, answeredSegments) && slices.ContainsFunc(now, hasConns):
		s.deadlocked()
	}
}

func hasConns(conns seeded.Conns) bool { return len(conns) > 0 }

// allHaveReceived reports whether the hosts have the same connections as before, and each
// connection has received at least so many segments since then.
func allHaveReceived(before, now []seeded.Conns, segments uint64) bool {
	return slices.EqualFunc(before, now, func(before, now seeded.Conns) bool {
		return maps.EqualFunc(before, now, func(before, now uint64) bool { return now >= before+segments })
	})
}
