package sim

import (
	"regexp"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/process"
)

// This file tells a deadlock under -sim.all from a wait for a worker, which here is a goroutine of
// the program outside of the world, such as one that an init function has started. Virtual time
// does not wait for a worker, so the test times out before the worker can respond.

// A worker may be busy for ever, so each wait for it has a limit in real time.
const (
	startPatience    = 50 * time.Millisecond // until a new worker waits for work
	responsePatience = 5 * time.Second
	workerInterval   = 5 * time.Millisecond // between two looks at the workers
)

// workerStacks returns the stacks of all workers.
func workerStacks() []string {
	return slices.DeleteFunc(stacks(), func(stack string) bool {
		return stackHeader.MatchString(stack) || !isOfProgram(stack)
	})
}

// idlePlaces has the lines at which the workers have waited before the test began.
type idlePlaces []string

// findIdlePlaces must be called outside of the world, because a stack dump could change its run.
func findIdlePlaces() (places idlePlaces) {
	workers := workerStacks()
	for range startPatience / workerInterval {
		if countRunnable(workers) == 0 {
			break
		}
		time.Sleep(workerInterval)
		workers = workerStacks()
	}
	for _, stack := range workers {
		places = append(places, programPlace(stack))
	}
	return places
}

// isBusy reports whether the worker with this stack can run, or waits in the middle of its work.
func (p idlePlaces) isBusy(stack string) bool {
	return canRun.MatchString(stack) || !slices.Contains(p, programPlace(stack))
}

// canRun matches the stack of a goroutine that does not wait.
var canRun = regexp.MustCompile(`^goroutine [^[]*\[(running|runnable|preempted)`)

func countRunnable(stacks []string) (n int) {
	for _, stack := range stacks {
		if canRun.MatchString(stack) {
			n++
		}
	}
	return n
}

// awaitWorkers lets the workers finish after the test has timed out, and skips the test if they
// wake one of its goroutines. If they use one of its channels, the runtime ends the process, and
// the search skips the test too. before has the stacks of the process at the timeout.
func (b *testBinary) awaitWorkers(before []string) {
	if len(b.idleWorkers) == 0 {
		return
	}
	back := process.Leave() // the stack dumps of the process lack the workers
	for range responsePatience / workerInterval {
		if !slices.ContainsFunc(workerStacks(), b.idleWorkers.isBusy) {
			break
		}
		b.container.SleepOnMachine(workerInterval)
	}
	back()
	if countRunnable(stacks()) > countRunnable(before) {
		b.container.Refuse("it waits for a goroutine of an init function")
	}
}
