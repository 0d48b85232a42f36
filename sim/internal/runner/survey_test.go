package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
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

// A child that was killed would leave its temporary files behind.
func TestSkipLetsOtherChildrenEnd(t *testing.T) {
	const variable = "RINGTAIL_TEST_MARK"
	switch {
	case inSearch && flags.seed.n == 1:
		t.Skip("the first seed")
	case inSearch:
		time.Sleep(500 * time.Millisecond)
		must(os.WriteFile(os.Getenv(variable), nil, 0o666))
		t.Skip("the second seed")
	}
	mark := filepath.Join(t.TempDir(), "ended")
	t.Setenv(variable, mark)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	set(t, &flags.seed.n, 1)
	set(t, &flags.runs, 2)
	if r := Survey(t); r.Skipped != 1 || r.Reason != "the first seed" {
		t.Errorf("the result is %+v", r)
	}
	if _, err := os.Stat(mark); err != nil {
		t.Errorf("the child of the second seed has not ended by itself: %v", err)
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
