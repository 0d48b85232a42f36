package runner

import "testing"

// internal/tests/overlay has real failures of the common kinds.
func TestSectionOfAFailure(t *testing.T) {
	const inTest, inProgram, race = "panic: late at x_test.go:1", "panic: late at x.go:1", dataRace + "x.go:1 and x.go:2"
	for _, c := range []struct {
		Failure
		want outcome
	}{
		{Failure{Signature: inTest, kind: outcomeTimed}, outcomeTimed},
		{Failure{Signature: inTest, kind: outcomeRace}, outcomeCrash},
		{Failure{Signature: inProgram, kind: outcomeTimed, excuse: slowMachine}, outcomeCrash},
		{Failure{Signature: race}, outcomeRace},
		{Failure{Signature: race, kind: outcomeTimed, excuse: slowMachine}, outcomeRace},
		{Failure{Signature: "x_test.go:1: wrong", kind: outcomeSplit, excuse: slowMachine}, slowMachine.outcome()},
		{Failure{Signature: "x_test.go:1: wrong"}, outcomeFlaky},
	} {
		if got := c.section(outcomeFlaky, 20); got != c.want {
			t.Errorf("%+v is listed under %q, want %q", c.Failure, got, c.want)
		}
	}
}
