package sim

import "testing"

func TestErrorOfTestifyHasBothValues(t *testing.T) {
	const message = "x_test.go:7: \n\tError Trace:\tx_test.go:7\n\tError:      \tNot equal: \n" +
		"\t            \texpected: 1\n\t            \tactual  : 2\n\t            \t\n\t            \tDiff:\n\tTest:       \tTestX\n"
	if got, want := firstLines(message), "x_test.go:7: Not equal: expected: 1 actual : 2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
