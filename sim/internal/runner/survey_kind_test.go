package runner

import (
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/simresult"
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
