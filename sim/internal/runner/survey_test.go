package runner

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

func TestExcerpt(t *testing.T) {
	const (
		begin  = "=== RUN   TestX\n    run.go:1: sim: seed 4\n"
		failed = "    x_test.go:2: oh\n        more\n"
		end    = "    run.go:3: " + ReportBegin + " 4\n        note: shared\n--- FAIL: TestX (0.00s)\n"
	)
	for name, c := range map[string]struct{ log, want string }{
		"an error": {failed, "x_test.go:2: oh\n    more\nnote: shared"},
		"a long log after it": {
			failed + strings.Repeat("    x_test.go:3: bye\n", 50),
			"x_test.go:2: oh\n    more\n" + strings.Repeat("x_test.go:3: bye\n", 10) + "note: shared",
		},
		"a long log": {
			strings.Repeat("    x_test.go:1: hi\n", 50) + failed,
			"(12 earlier lines)\n" + strings.Repeat("x_test.go:1: hi\n", 38) + "x_test.go:2: oh\n    more\nnote: shared",
		},
	} {
		child := childResult{output: begin + c.log + end, last: seedResult{begun: true, seed: 4, firstError: "x_test.go:2: oh"}}
		if got := child.excerpt(); got != c.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, c.want)
		}
	}
}

func TestSkipLetsOtherChildrenEnd(t *testing.T) {
	for name, test := range map[string]struct {
		search        *search
		aborts, kills bool
	}{
		"a later seed is skipped":   {&search{tally: &tally{skipped: 1}}, false, false},
		"the first seed is skipped": {&search{tally: &tally{skipsAtOnce: true}}, true, false},
		"a seed fails":              {&search{failed: &seedRange{}}, true, true},
	} {
		if aborts, kills := test.search.isAborted(), test.search.killsChildren(); aborts != test.aborts || kills != test.kills {
			t.Errorf("%s: the search is aborted: %v, and kills its children: %v", name, aborts, kills)
		}
	}
}

// The result does not depend on which of the two children ends first.
func TestSkipOfTheFirstSeedIsTheResult(t *testing.T) {
	if inSearch {
		t.Skip("seed", flags.seed.n)
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	set(t, &flags.seed.n, 1)
	set(t, &flags.runs, 2)
	if r := Survey(t); r.Skipped != 1 || r.Reason != "seed 1" {
		t.Errorf("the result is %+v", r)
	}
}

func TestCauseOfAnotherFailureIsNotShown(t *testing.T) {
	WatchErrors(t)
	switch {
	case inSearch:
		EachSeed(t, func(r *Run) {
			r.Record(t)()
			t.Error("in the search")
		})
		return
	case reportsFailure:
		t.Fatal("in the replay")
	}
	set(t, &flags.dir, t.TempDir())
	r := Survey(t)
	if len(r.Failures) != 1 || !strings.HasSuffix(r.Failures[0].Cause[0], "in the replay") {
		t.Errorf("the result is %+v", r)
	}
}

func TestSkipOfOneSeedKeepsTheFailureOfAnother(t *testing.T) {
	const variable = "RINGTAIL_TEST_SKIP"
	if searchID != "" {
		seed := flags.seed.n
		if l := ReplayList(t); l != nil {
			seed = l.Seed
		}
		tell(seedMessage, fmt.Sprint(seed))
		NewRun(seed).Record(t)()
		if seed == 1 {
			tell(messageKind(os.Getenv(variable)), "a limit")
			FailSeed("refused")
		}
		FailSeed("wrong")
		t.FailNow()
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	set(t, &flags.dir, t.TempDir())
	set(t, &flags.seed.n, 1)
	set(t, &flags.runs, 2)
	for _, kind := range []messageKind{skipMessage, serverMessage} {
		t.Setenv(variable, string(kind))
		if r := Survey(t); r.Skipped != 1 || len(r.Failures) != 1 || r.Failures[0].Signature != "wrong" {
			t.Errorf("after the message %q, the result is %+v", kind, r)
		}
	}
}

func TestLimitDoesNotHideAnEarlierDataRace(t *testing.T) {
	c := childResult{err: os.ErrProcessDone, last: seedResult{skipped: true}}
	c.output = raceWarning + Uncontained
	if _, skipped := skipReason(t, c); skipped || !strings.HasPrefix(string(c.signature()), "data race") {
		t.Errorf("skipped is %v, and the signature is %q", skipped, c.signature())
	}
	c.output = Uncontained + raceWarning
	if _, skipped := skipReason(t, c); !skipped {
		t.Error("a race of the simulator's own clean-up has failed the seed")
	}
}

func TestEndlessFailureEndsTheSearch(t *testing.T) {
	if inSearch {
		EachSeed(t, func(*Run) {
			NoteEndless()
			t.Fail()
		})
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	set(t, &flags.runs, 5)
	if r := Survey(t); r.Seeds() != 1 || len(r.Failures) != 1 || r.Problem != "" {
		t.Errorf("the result is %+v", r)
	}
}
