package sched

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
)

// pollers is the number of Pollers between Begin and End. It belongs to the process, as the Ps do.
var pollers atomic.Int32

// netpoll is open while there are pollers. Its mutex also serializes the changes of pollers.
var netpoll struct {
	sync.Mutex
	netpoller
}

// yieldsPerNetpoll is how many yields share one check of the kernel sockets, which takes some
// microseconds without a poll. A ready socket waits for up to so many yields, or about 40 µs.
// That is less than it would wait beside a host that pauses between polls.
const yieldsPerNetpoll = 16

// yieldsPerCheck is how many calls of Yield share one reading of GOMAXPROCS, which takes the scheduler's lock.
// So many calls take some milliseconds. GOMAXPROCS may change at any time.
const yieldsPerCheck = 4096

// spareProcs is how many Ps must be left. With fewer than four Ps, the garbage collector has no dedicated worker, and
// takes turns on every P anyway.
const spareProcs = 3

// A Poller lets a goroutine that busy-polls keep its P between Begin and End, as long as enough Ps
// are left for the rest of the program. The goroutine calls Yield between two polls.
//
// After runtime.Gosched, the garbage collector may take the P for milliseconds. A goroutine that is
// locked to its thread also pays for two thread switches. A goroutine that only ever calls Gosched
// keeps the runtime from checking the program's kernel sockets, so some yields wait for that check.
//
// Only the polling goroutine may call Yield or set ForOthers, but End may be called at any time.
type Poller struct {
	// ForOthers is true while the goroutine polls on behalf of other goroutines. The Poller then
	// always yields, because the goroutines that it has woken wait in the run queue of its own P.
	ForOthers bool

	counted atomic.Bool
	calls   uint // of Yield, while the Poller may keep its P
	yields  uint // the calls of Yield that have not kept the P
	procs   int
}

// A Sleeper yields through a Poller while it busy-polls. The sleepers of package hal implement it.
type Sleeper interface {
	Poller() *Poller
}

// Begin counts p as a user of a whole P. It is idempotent. The first Poller of the process opens a
// pipe, and Begin fails if it cannot.
func (p *Poller) Begin() error {
	netpoll.Lock()
	defer netpoll.Unlock()
	if pollers.Load() == 0 {
		if err := netpoll.open(); err != nil {
			return fmt.Errorf("busy polling needs two file descriptors (see ulimit -n): %w", err)
		}
	}
	if !p.counted.Swap(true) {
		pollers.Add(1)
	}
	return nil
}

// End undoes Begin. It is idempotent. The last Poller closes the pipe, once no Yield uses it.
func (p *Poller) End() {
	if !p.counted.Swap(false) {
		return
	}
	netpoll.Lock()
	defer netpoll.Unlock()
	if pollers.Add(-1) == 0 {
		netpoll.close()
	}
}

// Yield lets other goroutines run between two polls, unless the pollers leave them spareProcs Ps. If all of those are
// busy too, a goroutine that the caller has woken waits until Go preempts one of them.
func (p *Poller) Yield() {
	if !p.keepsP() {
		p.YieldNow()
	}
}

// YieldNow lets other goroutines run, however many Ps are left.
func (p *Poller) YieldNow() {
	if !p.takeNetpoll() || !tryNetpoll() {
		runtime.Gosched()
	}
}

// IsCrowded reports whether the process has more pollers than Ps. If all of them poll, some P always
// has a poller to run, and the program's kernel sockets wait about 10 ms for each check.
func IsCrowded() bool { return int(pollers.Load()) > runtime.GOMAXPROCS(0) }

// takeNetpoll counts a yield, and reports whether that yield should check the kernel sockets. A
// goroutine that has not called Begin will soon sleep, and the runtime checks them then.
func (p *Poller) takeNetpoll() bool {
	p.yields++
	return p.yields%yieldsPerNetpoll == 0 && p.counted.Load()
}

// tryNetpoll yields until the runtime has checked the kernel sockets, or returns false.
func tryNetpoll() bool {
	if !netpoll.TryLock() {
		return false
	}
	defer netpoll.Unlock()
	return netpoll.wait()
}

func (p *Poller) keepsP() bool {
	if p.ForOthers || !p.counted.Load() {
		return false
	}
	if p.calls%yieldsPerCheck == 0 {
		p.procs = runtime.GOMAXPROCS(0)
	}
	p.calls++
	return int(pollers.Load())+spareProcs <= p.procs
}
