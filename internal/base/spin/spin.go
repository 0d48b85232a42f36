// Package spin lets a goroutine that busy-polls keep its P, as long as enough Ps are left for the rest of the program.
//
//	var p spin.Poller
//	p.Begin()
//	defer p.End()
//	for !poll() {
//		p.Yield()
//	}
//
// After runtime.Gosched, the garbage collector may take the P for milliseconds. A goroutine that is locked to
// its thread also pays for two thread switches.
package spin

import (
	"runtime"
	"sync/atomic"
)

// pollers is the number of Pollers between Begin and End. It belongs to the process, as the Ps do.
var pollers atomic.Int32

// yieldsPerCheck is how many calls of Yield share one reading of GOMAXPROCS, which takes the scheduler's lock.
// So many calls take some milliseconds. GOMAXPROCS may change at any time.
const yieldsPerCheck = 4096

// spareProcs is how many Ps must be left. With fewer than four Ps, the garbage collector has no dedicated worker, and
// takes turns on every P anyway.
const spareProcs = 3

// A Poller represents a goroutine that busy-polls, one goroutine at a time. Before Begin and after
// End, it always yields. Only the polling goroutine may call Yield or set ForOthers, but End may be
// called at any time.
type Poller struct {
	// ForOthers is true while the goroutine polls on behalf of other goroutines. The Poller then
	// always yields, because the goroutines that it has woken wait in the run queue of its own P.
	ForOthers bool

	counted atomic.Bool
	yields  uint
	procs   int
}

// A Sleeper yields through a Poller while it busy-polls. The sleepers of package hal implement it.
type Sleeper interface {
	Poller() *Poller
}

// Begin counts p as a user of a whole P.
func (p *Poller) Begin() {
	if !p.counted.Swap(true) {
		pollers.Add(1)
	}
}

// End undoes Begin. It is idempotent.
func (p *Poller) End() {
	if p.counted.Swap(false) {
		pollers.Add(-1)
	}
}

// Yield lets other goroutines run between two polls, unless the pollers leave them spareProcs Ps. If all of those are
// busy too, a goroutine that the caller has woken waits until Go preempts one of them.
func (p *Poller) Yield() {
	if !p.keepsP() {
		runtime.Gosched()
	}
}

func (p *Poller) keepsP() bool {
	if p.ForOthers || !p.counted.Load() {
		return false
	}
	if p.yields%yieldsPerCheck == 0 {
		p.procs = runtime.GOMAXPROCS(0)
	}
	p.yields++
	return int(pollers.Load())+spareProcs <= p.procs
}
