package runner

import "testing"

func TestChildKeepsTheChoiceOfSubtests(t *testing.T) {
	for run, want := range map[string]string{
		"":                  "^TestA$",
		"A":                 "^TestA$",
		"A/x/y":             "^TestA$/x/y",
		"/x":                "^TestA$/x",
		"B/x|A/y|Test/z":    "^TestA$/y|^TestA$/z",
		"A/x|A":             "^TestA$",
		"(A|B)/(x|y)":       "^TestA$/(x|y)",
		`Test[A/|]/x\/y[(]`: `^TestA$/x\/y[(]`,
	} {
		if got := withSubtests("TestA", "^TestA$", run); got != want {
			t.Errorf("-run=%s: got %s, want %s", run, got, want)
		}
	}
}
