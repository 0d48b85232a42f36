// Package simresult defines the lines of JSON in which test binaries report their results to
// "ringtail sim test", which makes its summary of them.
package simresult

// Variable names the file to which the test binaries append their lines.
const Variable = "RINGTAIL_SIM_RESULTS"

// A Line is the result of one test.
//
// A package begins with a line [Begun]. Each of its tests then has a line [NotRun], which a later
// line replaces. A replay has only the line [Replayed] or [Stale], unless a search follows it.
type Line struct {
	Dir, Test string
	Outcome   Outcome
	Text      string // the distinct failures, or the reason of a skip

	// Findings divides Text among the sections of the summary. If Findings is empty, all of Text
	// belongs in the section Outcome.
	Findings []Finding

	// Advice has the cause and the remedy for each setting of the test that hides races.
	Advice []string
}

// A Finding is a part of a test's text, for one section of the summary.
type Finding struct {
	Section Outcome
	Text    string
}

// An Outcome is what has become of a test, or the section of the summary that lists a finding. The
// summary's last line shows it after a number of tests.
type Outcome string

// The outcomes of tests.
const (
	Begun            Outcome = "begun"
	NotRun           Outcome = "not run"
	Passed           Outcome = "passed"
	Noted            Outcome = "passed with notes"
	NeedsSplitRead   Outcome = "need a split read"
	NeedsSlowMachine Outcome = "need a slow machine"
	Skipped          Outcome = "skipped"
	PartlySkipped    Outcome = "partly skipped"
	Incomplete       Outcome = "incomplete"
	Failed           Outcome = "failed" // with the only seed
	AlwaysFails      Outcome = "always fail"
	Hidden           Outcome = "fail without pauses" // and pass with some or all of the seeds, which have pauses
	Flaky            Outcome = "flaky"
	Replayed         Outcome = "replayed"
	Stale            Outcome = "stale" // the replayed decisions no longer match
)

// Only findings have these.
const (
	Crash Outcome = "crash"
	Race  Outcome = "race"
	Split Outcome = "split" // needs a split read whose bytes the program interprets
	Leak  Outcome = "leak"
	Timed Outcome = "timed" // needs a stall that outlasts a sleep, a timeout or a ticker
)
