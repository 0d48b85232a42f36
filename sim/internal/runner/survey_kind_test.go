package runner

import (
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/simresult"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// internal/tests/overlay has real failures of the common kinds.
func TestSectionOfAFailure(t *testing.T) {
	const inTest, inProgram, race = "panic: late at x_test.go:1", "panic: late at x.go:1", dataRace + "x.go:1 and x.go:2"
	for _, c := range []struct {
		Failure
		want simresult.Outcome
	}{
		{Failure{Signature: inTest, kind: simresult.Timed}, simresult.Timed},
		{Failure{Signature: inTest, kind: simresult.Race}, simresult.Crash},
		{Failure{Signature: inProgram, kind: simresult.Timed, excuse: slowMachine}, simresult.Crash},
		{Failure{Signature: race}, simresult.Race},
		{Failure{Signature: race, kind: simresult.Timed, excuse: slowMachine}, simresult.Race},
		{Failure{Signature: "x_test.go:1: wrong", kind: simresult.Split, excuse: slowMachine}, slowMachine.outcome()},
		{Failure{Signature: "x_test.go:1: wrong"}, simresult.Flaky},
	} {
		if got := c.section(simresult.Flaky, 20); got != c.want {
			t.Errorf("%+v is listed under %q, want %q", c.Failure, got, c.want)
		}
	}
}

func TestSplitBesideAStallProvesNothing(t *testing.T) {
	r := NewRun(1)
	r.decisions.RecordFault(decision.Fault{ID: decision.SplitID(decision.Visit{File: "x.go", Line: 1, Number: 1}), Arg: "1", Is: decision.ProgramsSplit}, 0)
	for _, want := range []simresult.Outcome{simresult.Split, simresult.Race} {
		list, err := r.decisions.List(t.Name())
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := classify(&shrinker{hasBubble: true}, list.Decisions); got != want {
			t.Errorf("%v is of the kind %q, want %q", list.Decisions, got, want)
		}
		r.decisions.RecordStall(decision.Stall{Kind: decision.Preempted, Visit: decision.Visit{File: "x.go", Line: 2, Number: 1}, Duration: 1}, 1)
	}
}
