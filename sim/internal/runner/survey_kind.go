package runner

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/simresult"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// This file tells the kinds of failures apart, for the summary of -sim.all.
//
// A race needs only that one goroutine falls behind another, and in virtual time the shortest
// stall does that. A test that sleeps until its work is done fails only if a stall outlasts the
// sleep. So the length of the shortest stall that still fails separates the two. It acquits no
// test, though: a true race with a ticker or a timeout needs a long stall too.

// shortestTimer is the shortest sleep or timeout that a test is expected to have.
const shortestTimer = 50 * time.Microsecond

// classify returns the kind of a failure with these minimal decisions, or "" if they don't show it.
// It also returns the decisions, with the shortest stalls that still cause the failure.
func classify(s *shrinker, ds []decision.Decision) (simresult.Outcome, []decision.Decision) {
	switch {
	// Beside a stall, a split proves nothing: it may only keep the number of a visit at another line.
	case slices.ContainsFunc(ds, decision.Decision.IsProgramsSplit) && decision.LongestStall(ds) == 0:
		return simresult.Split, ds
	case decision.LongestStall(ds) == 0:
		return "", ds
	case s.hasBubble: // there a stall either takes no time, or has to outlast the delay of a link
		return simresult.Race, ds
	}
	ds, done := decision.ShortenStalls(ds, s)
	switch {
	case decision.LongestStall(ds) < shortestTimer:
		return simresult.Race, ds
	case done:
		return simresult.Timed, ds
	}
	return "", ds
}

// pauseText returns the line that ends the cause of a failure of the kind simresult.Timed.
func pauseText(ds []decision.Decision) string {
	return fmt.Sprintf("it fails only if one of these is a pause of about %v, during which a sleep, timeout or ticker expires",
		decision.LongestStall(ds).Round(shortestTimer))
}

// section returns the section of the summary that lists f. ofTest is the outcome of its test, and
// seeds is how many have run.
func (f Failure) section(ofTest simresult.Outcome, seeds int) simresult.Outcome {
	isTimeout := f.kind == simresult.Timed && f.Signature.isPanicOfTest() // many tests give up by a panic
	switch {
	case f.constantLeak:
		return simresult.Leak
	case f.Signature.isCrash() && !isTimeout:
		return simresult.Crash
	case f.Signature.isLeak() && (f.excuse != "" || seeds > 1): // one seed can't rule out a constant leak
		return simresult.Crash
	case f.Signature.isDataRace():
		return simresult.Race
	case f.excuse != "":
		return f.excuse.outcome()
	case f.kind != "":
		return f.kind
	}
	return ofTest
}
