package runner

import (
	"os"
	"testing"
)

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

func TestReportNameHasThePackageUnderAll(t *testing.T) {
	const plain = "TestReportNameHasThePackageUnderAll-seed-3"
	if got := reportName(t, 3); got != plain {
		t.Errorf("got %s, want %s", got, plain)
	}
	set(t, &os.Args, []string{os.Args[0], AllFlag})
	want := packageLabel("github.com/ringtail-net/ringtail/sim/internal/runner") + "-" + plain
	if got := reportName(t, 3); got != want {
		t.Errorf("with %s: got %s, want %s", AllFlag, got, want)
	}
	if label := packageLabel("m/a/server"); label == packageLabel("m/b/server") {
		t.Errorf("two packages have the label %s", label)
	}
}

func TestSeedsOfTogether(t *testing.T) {
	for _, c := range []struct {
		first        uint64
		n, wantFirst int
		wantN        int
	}{{1, 7, 8, 0}, {1, 8, 8, 1}, {8, 1, 8, 1}, {1, 100, 8, 12}, {9, 0, 16, 0}} {
		if got := (seedRange{first: c.first, n: c.n}).multiples(8); got.first != uint64(c.wantFirst) || got.n != c.wantN {
			t.Errorf("%+v: %d from %d", c, got.n, got.first)
		}
	}
}
