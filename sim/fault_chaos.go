package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
)

// Chaos configures [World.Chaos], which injects faults into hosts and their network at random
// times, and later repairs them. Faults may overlap, so a cluster may temporarily lose its quorum.
// The zero value is ready to use.
type Chaos struct {
	// Hosts are the hosts to inject faults into. Nil means the hosts that have a Program, or all
	// hosts if none has one. Other hosts, such as clients, can still reach both sides of a
	// partition.
	Hosts []*Host

	// Every is the time between the starts of two faults, and Lasts is the duration of a fault.
	// Both are averages; actual times are up to twice as long. The defaults are 10 seconds and half
	// of Every.
	Every, Lasts time.Duration

	// Kinds selects the kinds of faults. Zero means all kinds, except that ChaosCrash is omitted if
	// a host has no Program, because nothing would restart on that host.
	Kinds ChaosKinds

	// Down is the maximum number of hosts that this Chaos keeps crashed at the same time. Crashes
	// that would exceed it are skipped. Zero means fewer than half of Hosts, but at least one.
	Down int
}

// ChaosKinds is a set of kinds of faults. Combine them with |.
type ChaosKinds uint

// The kinds of faults.
const (
	ChaosCrash     ChaosKinds = 1 << iota // a host crashes, and is restarted
	ChaosPartition                        // two groups of hosts cannot reach each other
	ChaosIsolate                          // a host is cut off from all others, in both directions
	ChaosBlock                            // traffic from one host to another is blocked in one direction
	ChaosLinks                            // the cables of some hosts lose, delay and reorder frames
	ChaosHold                             // messages from a host to another are held, and released
	chaosEnd

	chaosPairs = ChaosPartition | ChaosBlock | ChaosHold // need two hosts
)

// Chaos starts injecting random faults into hosts and their network. The returned function stops
// the injection and repairs everything before it returns: it restarts hosts, heals partitions,
// releases held frames and restores the links of cables. The test can then check that its cluster
// recovers. If the test function returns first, the injection stops without repairs.
//
// The seed alone decides which faults occur and when, counted from this call, so the faults stay
// the same when the program changes. The report of a failed test lists them. When a run is replayed
// from its decisions, the faults occur again, except for their effects on single frames: reordering
// and drops, including drops by partitions. Those effects are recorded as decisions, so -sim.shrink
// can remove them.
//
// Faults continue while the program is blocked. A program that blocks forever therefore fails only
// at [World.Limit], which is a week by default. Set the limit to a few hours if that takes too
// long.
func (w *World) Chaos(c Chaos) (stop func()) {
	r := &chaos{Chaos: c, w: w}
	var err error
	w.loop.do(func() {
		if err = r.prepare(); err == nil {
			r.scheduleNext()
		}
	})
	must(err)
	return r.stop
}

// A chaos is a running Chaos.
type chaos struct {
	Chaos
	w     *World
	kinds []ChaosKinds
	rnd   *rand.Rand
	jobs  sync.WaitGroup // goroutines that break or repair something now

	// Used by the event loop only.
	next    timer
	faults  []*fault // to be repaired, in the order of their beginnings
	down    int
	stopped bool
}

// A fault is one that has begun.
type fault struct {
	repair func()
	end    timer
}

// prepare fills in the defaults.
func (c *chaos) prepare() error {
	hasNoProgram := func(h *Host) bool { return h.cfg.Program == nil }
	hosts := slices.Clone(c.Hosts)
	if c.Hosts == nil {
		if hosts = slices.DeleteFunc(slices.Clone(c.w.topology.hosts), hasNoProgram); len(hosts) == 0 {
			hosts = slices.Clone(c.w.topology.hosts)
		}
	}
	slices.SortFunc(hosts, func(a, b *Host) int { return cmp.Compare(a.number, b.number) })
	c.Hosts = slices.Compact(hosts)
	if c.Kinds == 0 {
		c.Kinds = chaosEnd - 1
		if slices.ContainsFunc(c.Hosts, hasNoProgram) {
			c.Kinds &^= ChaosCrash
		}
	}
	if len(c.Hosts) == 1 {
		c.Kinds &^= chaosPairs
	}
	for k := ChaosKinds(1); k < chaosEnd; k <<= 1 {
		if c.Kinds&k != 0 {
			c.kinds = append(c.kinds, k)
		}
	}
	c.Every = cmp.Or(c.Every, 10*time.Second)
	c.Lasts = cmp.Or(c.Lasts, (c.Every+1)/2)
	c.Down = cmp.Or(c.Down, max(1, (len(c.Hosts)-1)/2))
	c.w.chaosCount++
	c.rnd = c.w.Rand(fmt.Sprintf("chaos %d", c.w.chaosCount))
	return c.check()
}

// check returns an error if the configuration is invalid.
func (c *chaos) check() error {
	switch {
	case len(c.Hosts) == 0:
		return errors.New("sim: Chaos has no hosts: create the hosts before you start it")
	case slices.ContainsFunc(c.Hosts, func(h *Host) bool { return h.w != c.w }):
		return errors.New("sim: Chaos was given a host of another world")
	case len(c.kinds) == 0:
		return errors.New("sim: none of the fault kinds of Chaos applies to its hosts: some kinds need at least two hosts")
	case c.Every < 0 || c.Lasts < 0 || max(c.Every, c.Lasts) > idleLimit || c.Down < 0:
		return fmt.Errorf("sim: Chaos has Every %v, Lasts %v and Down %d: none may be negative, and the durations may be at most a year", c.Every, c.Lasts, c.Down)
	}
	return nil
}

// randomDelay returns a random time in nanoseconds, d on average.
func (c *chaos) randomDelay(d time.Duration) int64 { return 1 + c.rnd.Int64N(2*int64(d)) }

func (c *chaos) scheduleNext() {
	c.next = c.w.loop.addEvent(c.w.loop.now+c.randomDelay(c.Every), classAction, 0, c.inject)
}

// run calls a function that breaks or repairs something, outside of the event loop, as a call of the
// program would be.
func (c *chaos) run(f func()) {
	c.jobs.Add(1)
	c.w.callProgram(func() {
		defer c.jobs.Done()
		f()
	})
}

// inject starts a fault. It draws the same numbers whatever the state of the hosts.
func (c *chaos) inject() {
	if c.w.test.ended {
		return
	}
	kind := c.kinds[c.rnd.IntN(len(c.kinds))]
	hosts := slices.Clone(c.Hosts)
	c.rnd.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	some := 1 + c.rnd.IntN(max(1, len(hosts)-1))
	faults := randomFaults(c.rnd)
	end := c.w.loop.now + c.randomDelay(c.Lasts)
	c.scheduleNext()
	c.run(func() {
		if repair := c.start(kind, hosts, some, faults); repair != nil {
			c.w.loop.do(func() { c.scheduleRepair(repair, end) })
		}
	})
}

// start starts a fault of the first hosts, and returns the function that repairs it. Nil: there is
// no fault.
func (c *chaos) start(kind ChaosKinds, hosts []*Host, some int, faults wrap.Faults) (repair func()) {
	switch kind {
	case ChaosCrash:
		return c.crash(hosts[0])
	case ChaosPartition:
		return c.w.PartitionGroups(hosts[:some], hosts[some:])
	case ChaosIsolate:
		return c.w.Partition(hosts[0])
	case ChaosBlock:
		return c.w.Block(hosts[0], hosts[1])
	case ChaosLinks:
		return c.w.degradeLinks(hosts[:some], faults)
	default:
		return c.w.Hold(hosts[0], hosts[1])
	}
}

// crash crashes a host, unless it is down already or Down hosts are. The returned function restarts
// it, unless the program has done that.
func (c *chaos) crash(h *Host) (restart func()) {
	boots := uint64(0)
	c.w.loop.do(func() {
		if h.stack != nil && c.down < c.Down {
			c.down++
			boots = h.boots
		}
	})
	if boots == 0 {
		return nil
	}
	h.Crash()
	return func() {
		still := false
		c.w.loop.do(func() {
			c.down--
			still = h.stack == nil && h.boots == boots
		})
		if still {
			h.Restart()
		}
	}
}

func (c *chaos) scheduleRepair(repair func(), end int64) {
	f := &fault{repair: repair}
	f.end = c.w.loop.addEvent(end, classAction, 0, func() {
		if !c.stopped && !c.w.test.ended {
			c.faults = slices.DeleteFunc(c.faults, func(o *fault) bool { return o == f })
			c.run(repair)
		}
	})
	c.faults = append(c.faults, f)
}

// stop ends the chaos. It makes the repairs one after the other, so that their order is always the
// same.
func (c *chaos) stop() {
	c.w.loop.do(func() {
		c.stopped = true
		c.next.Stop()
	})
	c.jobs.Wait()
	var faults []*fault
	c.w.loop.do(func() {
		faults, c.faults = c.faults, nil
		for _, f := range faults {
			f.end.Stop()
		}
		if c.w.test.ended || c.w.loop.stuck {
			faults = nil // hosts stay down
		}
	})
	for _, f := range faults {
		f.repair()
	}
}

// degradeLinks adds faults to the links of all cables of some hosts, until restore. If the program
// sets a link meanwhile, the faults are added to that one, and it stays after restore.
func (w *World) degradeLinks(hosts []*Host, by wrap.Faults) (restore func()) {
	change := func(verb string, change func(*linkDirection)) {
		w.loop.doAs(verb+" links of "+names(hosts), func() {
			w.recordAction("%s links of %s by %v", verb, names(hosts), by)
			for _, h := range hosts {
				for _, p := range h.ports {
					change(&p.cable.up)
					change(&p.cable.down)
				}
			}
		})
	}
	added := &by
	change("worsen", func(l *linkDirection) {
		l.added = append(l.added, added)
		l.rebuild()
	})
	return func() {
		change("restore", func(l *linkDirection) {
			l.added = slices.DeleteFunc(l.added, func(f *wrap.Faults) bool { return f == added })
			l.rebuild()
		})
	}
}

// withAdded returns the sum of the faults of a link and the added ones.
func withAdded(f wrap.Faults, added []*wrap.Faults) wrap.Faults {
	for _, a := range added {
		f.Drop = min(1, f.Drop+a.Drop)
		f.Reorder = min(1, f.Reorder+a.Reorder)
		f.Delay += a.Delay
		f.Jitter += a.Jitter
	}
	return f
}

// randomFaults draws faults with which TCP still works, slowly.
func randomFaults(rnd *rand.Rand) wrap.Faults {
	delay := time.Duration(1+rnd.IntN(100)) * time.Millisecond
	return wrap.Faults{
		Drop:    float64(1+rnd.IntN(20)) / 100,
		Reorder: float64(1+rnd.IntN(20)) / 100,
		Delay:   delay,
		Jitter:  delay / 2,
	}
}
