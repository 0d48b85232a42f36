package runner

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// tainted is true once a run of this process has called Taint.
var tainted atomic.Bool

// Taint records that the run leaves goroutines and package state behind, as a program of sim.Main does. The memory is
// never freed, and the state may change later runs. So a search gives each further seed a process of its own.
func (r *Run) Taint() {
	if !r.taints.Swap(true) {
		tell(taintMessage, "")
	}
	tainted.Store(true)
}

// Taints reports whether the run has called Taint.
func (r *Run) Taints() bool { return r.taints.Load() }

// runIsolated runs a seed of -sim.runs in a child, and adds the cases that it has reached. If the seed fails,
// runIsolated ends the test with the child's report. passed is the number of seeds before this one.
func runIsolated(t *testing.T, seed uint64, passed int, cases caseCounts) {
	t.Helper()
	ctx, cancel := untilReport(t)
	defer cancel()
	s, r := &search{t: t, passed: uint64(passed), cases: cases, pageDir: pageDir(t)}, seedRange{first: seed, n: 1}
	s.runRange(ctx, &r, firstLimit)
	if r.err != nil && ctx.Err() != nil {
		t.Fatalf("sim: the time limit of go test (-timeout) is nearly over; %s passed, and seed %d has not finished; to run it:\n\t%s",
			plural(passed, "seed"), seed, RepeatCommand(t, seed))
	}
	if s.add(r, false); s.failed != nil {
		FailSeed(string(s.failed.signature()))
		t.Fatal(s.report() + s.page())
	}
	printLog(t, r.childResult)
}

// printLog prints the log of a child whose seeds have passed, if the flag -v was given.
func printLog(t *testing.T, c childResult) {
	if !testing.Verbose() {
		return
	}
	log, _, _ := strings.Cut("\n"+c.log()+"\n", "\nPASS\n")
	if log = strings.TrimSpace(log); log != "" {
		fmt.Fprintln(t.Output(), log)
	}
}
