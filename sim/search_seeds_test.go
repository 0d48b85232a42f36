package sim

import (
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

func init() {
	misuse["passes"] = func(t *testing.T) {
		runner.ProgressInterval = 10 * time.Millisecond
		Test(t, func(w *World) { w.Host("a") })
	}
	misuse["reserves an hour"] = func(t *testing.T) {
		runner.ReportReserve = time.Hour
		misuse["fails"](t)
	}
	for name, fail := range map[string]func(*World){
		"fails":                 func(w *World) { w.T.Error("so it is") },
		"panics":                func(*World) { panic("so it is") },
		"panics in a goroutine": func(*World) { go panic("so it is") },
	} {
		misuse[name+" in the second world"] = func(t *testing.T) {
			worlds := 0 // as the state that a library keeps
			Test(t, func(w *World) {
				if worlds++; worlds == 2 {
					fail(w)
				}
			})
		}
	}
	for name, end := range map[string]func(){
		"exits":   func() { os.Exit(3) },
		"crashes": func() { go panic("so it is"); time.Sleep(time.Second) },
		"is killed": func() {
			must(must1(os.FindProcess(os.Getpid())).Kill())
			for { // until the signal arrives
				runtime.Gosched()
			}
		},
	} {
		misuse[name] = func(t *testing.T) {
			Test(t, func(w *World) {
				if w.Seed() == 4 {
					println("panic: this one was recovered")
					end()
				}
			})
		}
	}
	misuse["makes no world there"] = func(t *testing.T) {
		if !isSearchChild() {
			Test(t, func(w *World) {})
		}
	}
}

// isSearchChild reports whether -sim.for or -sim.shrink has started this process. The tests that ask give
// one of these flags to the parent, which does not pass it on.
func isSearchChild() bool {
	return !slices.ContainsFunc(os.Args, func(arg string) bool {
		return strings.HasPrefix(arg, "-sim.for=") || strings.HasPrefix(arg, "-sim.shrink=")
	})
}

// A search ends at the first seed that fails, with the output of its process. If a goroutine has
// ended the process, its decisions are recorded by another run.
func TestSearch(t *testing.T) {
	for what, want := range map[string][]string{
		"fails":                 {"sim: seed 4 fails, and ", "so it is\n", "sim: this was seed 4;", "-sim.seed=4\n", "its capture: DIR/TestChild-seed-4.pcapng\n"},
		"panics in a goroutine": {"sim: seed 4 fails, and ", "panic: oh\n", "sim: this was seed 4;", "-sim.seed=4\n", "its decisions: DIR/TestChild-seed-4.decisions;", "-sim.shrink=DIR/TestChild-seed-4.decisions"},
		"makes no world there":  {"sim: seeds ", "the test does not reach sim.Test when it runs in its own process"},
	} {
		t.Run(what, func(t *testing.T) {
			dir := t.TempDir()
			out, err := child(t, what, "-sim.for=1h", "-sim.seed=1", "-test.timeout=0", "-sim.dir="+dir)
			if err == nil {
				t.Error("it passes")
			}
			for rest, w := out, ""; len(want) > 0; want = want[1:] {
				w = strings.ReplaceAll(want[0], "DIR", dir)
				_, after, found := strings.Cut(rest, w)
				if !found {
					t.Fatalf("it lacks %q, or has it too early:\n%s", w, out)
				}
				rest = after
			}
			if strings.Contains(out, "sim: seed 1\n") || strings.Count(out, "sim: this was seed") > 1 {
				t.Errorf("it shows other seeds:\n%s", out)
			}
			for _, name := range regexp.MustCompile(`its \w+: ([^\s;]+)`).FindAllStringSubmatch(out, -1) {
				if _, err := os.Stat(name[1]); strings.HasPrefix(name[1], "/") && err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// A seed that ends its process without an error, as the OOM killer does, has its exit status as the cause.
func TestSearchReportsTheExitStatus(t *testing.T) {
	for _, c := range []struct{ what, flags, want string }{
		{"exits", "-sim.for=1h", "the test binary has ended with exit status 3\n"},
		{"crashes", "-sim.for=1h", `(?s)panic: so it is.*\.go:\d+ \S+\n *sim: this was seed 4`}, // a panic needs no status
		{"is killed", "-sim.for=1h", "out of memory.*\n *the test binary has ended with signal: killed\n"},
		{"is killed", "-sim.runs=4 -sim.continue", `(?s)\): the test binary has ended with signal: killed\n.*out of memory`},
	} {
		if c.what == "is killed" && runtime.GOOS == "windows" { // which has no signals
			continue
		}
		out, err := child(t, c.what, append(strings.Fields(c.flags), "-sim.seed=1", "-test.timeout=0", "-sim.dir="+t.TempDir())...)
		if err == nil || !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("%s, %s: %v, want %q:\n%s", c.what, c.flags, err, c.want, out)
		}
	}
}

// A search ends in time, and every seed of the range that it prints has passed.
func TestSearchPasses(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"-sim.for=300ms", ""},
		{"-sim.for=1h -test.timeout=12s", "the time limit of go test allowed only 0s of 1h0m0s: raise -timeout, or disable it with -timeout=0"},
	} {
		out, err := child(t, "passes", append(strings.Fields(c.args), "-sim.seed=100")...)
		m := regexp.MustCompile(`sim: TestChild: passed seeds: (\d+) \(.* a second\), (?:from 100 to )?(\d+)[;\n]`).FindStringSubmatch(out)
		if err != nil || m == nil || c.want == "" && !strings.Contains(out, " to go\n") || !strings.Contains(out, c.want) {
			t.Fatalf("%s: %v, want %q:\n%s", c.args, err, c.want, out)
		}
		if n, last := must1(strconv.Atoi(m[1])), must1(strconv.Atoi(m[2])); n < 1 || last != 99+n {
			t.Errorf("%s: %s", c.args, m[0])
		}
	}
}

// A search with contradicting flags fails at once, with an error.
func TestSearchErrors(t *testing.T) {
	for args, want := range map[string]string{
		"-sim.for=1h -sim.runs=2":   "cannot be combined with -sim.runs",
		"-sim.for=1h -sim.replay=x": "cannot be combined with -sim.replay or -sim.shrink",
		"-sim.for=1h -sim.shrink=x": "cannot be combined with -sim.replay or -sim.shrink",
		"-sim.for=1h -sim.record=x": "cannot be combined with -sim.record",
		"-sim.for=-1s":              "must be above zero",
	} {
		if out, err := child(t, "passes", append(strings.Fields(args), "-sim.seed=100")...); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, want %q:\n%s", args, err, want, out)
		}
	}
}

func TestSearchWithoutTime(t *testing.T) {
	const want = "no seed has finished; the time limit of go test allowed only 0s"
	out, err := child(t, "reserves an hour", "-sim.for=1h", "-test.timeout=1h", "-sim.seed=100")
	if err == nil || !strings.Contains(out, want) {
		t.Errorf("%v, want %q:\n%s", err, want, out)
	}
}

// If a seed fails only after the worlds before it, the last command of the report runs these too.
func TestSeedThatPassesAlone(t *testing.T) {
	testenv.FullOnly(t, "searches in other processes")
	for _, c := range []struct{ what, flag string }{
		{"fails", "-sim.runs=5"},
		{"fails", "-sim.for=1h"},
		{"panics", "-sim.runs=5"},
		{"panics in a goroutine", "-sim.for=1h"},
	} {
		what := c.what + " in the second world"
		out, _ := child(t, what, c.flag, "-sim.seed=7", "-test.timeout=0")
		commands := regexp.MustCompile(`go test -run '\^TestChild\$' (.*)`).FindAllStringSubmatch(out, -1)
		if len(commands) == 0 || len(commands) > 1 && c.what != "panics" { // a process that panics cannot try the seed
			t.Fatalf("%v: %d commands:\n%s", c, len(commands), out)
		}
		if again, err := child(t, what, strings.Fields(commands[len(commands)-1][1])...); err == nil || !strings.Contains(again, "so it is") {
			t.Errorf("%v: the command does not repeat the failure:\n%s\n%s", c, out, again)
		}
	}
}
