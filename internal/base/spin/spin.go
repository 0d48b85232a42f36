// Package spin lets a goroutine that busy-polls keep its P, as long as another P is left for the rest of the program.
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
// They take some milliseconds. GOMAXPROCS may change at any time.
const yieldsPerCheck = 4096

// A Poller stands for one goroutine at a time that busy-polls. Before Begin and after End, it always yields.
// Yield is not safe for concurrent use, but End may be called at any time.
type Poller struct {
	counted atomic.Bool
	yields  uint
	procs   int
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

// Yield lets other goroutines run between two polls, unless they have a P on which nobody polls.
func (p *Poller) Yield() {
	if !p.keepsP() {
		runtime.Gosched()
	}
}

func (p *Poller) keepsP() bool {
	if !p.counted.Load() {
		return false
	}
	if p.yields%yieldsPerCheck == 0 {
		p.procs = runtime.GOMAXPROCS(0)
	}
	p.yields++
	return int(pollers.Load()) < p.procs
}
