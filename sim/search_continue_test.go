package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// disturbances print something before a test's error, or return a function that prints after it.
var disturbances = map[string]func(*World) (after func()){
	"logs at its end": func(w *World) func() { return func() { w.T.Log("the server has stopped") } },
	"prints dots": func(*World) func() {
		fmt.Print("...")
		return func() {}
	},
	"logs a recovered panic": func(*World) func() {
		fmt.Fprintln(os.Stderr, "panic: the handler has recovered")
		return func() {}
	},
}

func init() {
	misuse["fails in three ways"] = func(t *testing.T) {
		runner.ProgressInterval = time.Millisecond
		Test(t, func(w *World) {
			switch seed := w.Seed(); {
			case seed%4 == 0:
				w.T.Errorf("%d orders are lost", seed)
			case seed%10 == 3:
				go panic("oh")
			case seed == 17 && saveInPlace(w, Chaos{Kinds: ChaosKillAtCall, Every: time.Second}):
				w.T.Error("the settings are empty")
			}
			time.Sleep(time.Second)
		})
	}
	for style, disturb := range disturbances {
		misuse["has two bugs and "+style] = func(t *testing.T) {
			Test(t, func(w *World) {
				defer disturb(w)()
				switch w.Seed() % 3 {
				case 1:
					w.T.Error("an order is lost")
				case 2:
					w.T.Error("the stock is negative")
				}
			})
		}
	}
	misuse["panics after a log line"] = func(t *testing.T) {
		Test(t, func(w *World) {
			w.T.Log("the server has started")
			panic("oh")
		})
	}
	misuse["always fails"] = func(t *testing.T) {
		Test(t, func(w *World) { w.T.Error("so it is") })
	}
	misuse["skips from seed 3 on"] = func(t *testing.T) {
		Test(t, func(w *World) {
			if w.Seed() >= 3 {
				runner.SkipSeed("it starts a program")
				os.Exit(3)
			}
		})
	}
}

// wantInOrder fails the test unless the patterns match one after the other.
func wantInOrder(t *testing.T, out string, patterns ...string) {
	t.Helper()
	rest := out
	for _, pattern := range patterns {
		at := regexp.MustCompile(pattern).FindStringIndex(rest)
		if at == nil {
			t.Fatalf("the output lacks %s, or has it too early:\n%s", pattern, out)
		}
		rest = rest[at[1]:]
	}
}

func TestContinueListsDistinctFailures(t *testing.T) {
	testenv.FullOnly(t, "a search with many runs")
	t.Parallel()
	dir := t.TempDir()
	out, _ := child(t, "fails in three ways", "-sim.continue", "-sim.runs=20", "-sim.dir="+dir)
	wantInOrder(t, out,
		`failed seeds: \d+ .*, of 20\n`,
		`8 of 20 seeds failed, with 3 distinct failures`,
		`5 of 20 seeds \(25%\): \S+: 4 orders are lost\n`, `-sim.seed=4\n`, `also fails without any`, `: 4 orders are lost\n`,
		`2 of 20 seeds \(10%\): panic: oh`, `-sim.seed=3\n`,
		`1 of 20 seeds \(5%\): \S+: the settings are empty\n`, `-sim.seed=17\n`,
		`the cause:\s+\S+ kill of the program of a at the write of settings, for \S+\s+to replay`,
		`--- FAIL`)
	replay := regexp.MustCompile(`-sim.replay=\S+`).FindString(out)
	again, _ := child(t, "fails in three ways", replay, "-sim.continue")
	wantInOrder(t, again, "the settings are empty")
	if captures := must1(filepath.Glob(dir + "/*.pcapng")); len(captures) > 3 {
		t.Errorf("seeds that are not listed have left files: %v", captures)
	}
}

// Most decisions of a list that is not fully shrunk are innocent, so the report must not blame them.
func TestUnfinishedShrinkNamesNoCause(t *testing.T) {
	testenv.FullOnly(t, "a search with many runs")
	t.Parallel()
	const what = "counts under chaos"
	out, _ := child(t, what, "-sim.continue", "-sim.runs=20", "-sim.budget=1", "-sim.dir="+t.TempDir())
	wantInOrder(t, out, `the cause:\s+not found yet: .* at \d+ decisions; to continue: .*-sim.shrink=\S+\s+to replay`)
	resume := regexp.MustCompile(`-sim.shrink=\S+`).FindString(out)
	if out, _ = child(t, what, resume, "-sim.budget=1"); strings.Contains(out, "the cause:") {
		t.Errorf("one more run has found the cause:\n%s", out)
	}
	wantInOrder(t, out, "-sim.budget ended the search")
	out, _ = child(t, what, resume)
	wantInOrder(t, out, `the cause:\s+\S+ \w+`)
}

func TestOutputDoesNotMergeFailures(t *testing.T) {
	testenv.FullOnly(t, "a search with many runs")
	t.Parallel()
	for style := range disturbances {
		out, _ := child(t, "has two bugs and "+style, "-sim.continue", "-sim.runs=3")
		wantInOrder(t, out, `2 distinct failures`, `%\): \S+: an order is lost\n`, `%\): \S+: the stock is negative\n`)
	}
}

func TestContinue(t *testing.T) {
	t.Parallel()
	testenv.FullOnly(t, "a search for each kind of failure")
	for _, c := range []struct{ what, args, want string }{
		{"always fails", "-sim.runs=3", `fails with every one of 3 seeds, so it is not flaky(?s:.*)--- FAIL`},
		{"always fails", "-sim.runs=1", `1 of 1 seed failed`},
		{"always fails", "-sim.for=100ms", `\(100%\): \S+: so it is`},
		{"panics after a log line", "-sim.runs=1", `\(100%\): panic: oh at search_continue_test.go`},
		{"fails", "-sim.runs=8 -sim.shard=0/2", `1 of 4 seeds failed`},
		{"fails", "-sim.runs=8 -sim.shard=1/2", `--- PASS`},
		{"fails", "-sim.runs=2 -sim.record=x", `needs a single seed`},
		{"reserves an hour", "-sim.runs=1000000000 -test.timeout=1h6s", `nearly over; \d+ of 1000000000 seeds have run|no seed has finished`},
		{"skips from seed 3 on", "-sim.runs=4", `skipped 2 seeds: it starts a program\n--- PASS`},
		{"skips from seed 3 on", "-sim.runs=1000 -sim.seed=3", `: it starts a program\n--- SKIP`},
	} {
		out, _ := child(t, c.what, append(strings.Fields(c.args), "-sim.continue")...)
		wantInOrder(t, out, c.want)
	}
}
