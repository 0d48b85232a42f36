package sim

import (
	"os"
	"regexp"
	"runtime"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The same seed gives the same bytes, with any number of CPUs, in every process, and while
// others keep every CPU busy. The long form is TestSoak, and the short one runs each scenario twice.
// Without -ringtail.full, the CPUs are not kept busy, and there is one run for each number of CPUs.
func TestIdentity(t *testing.T) {
	runs, processors, identityOf := 6, []int{1, 2, 4}, identityOf
	switch {
	case testing.Short():
		runs, processors = 1, []int{2}
		identityOf = func(t *testing.T, s scenario) string { return run(t, 7, s.run).Identity() }
	case testenv.Race || !testenv.Full(): // the race detector takes twenty times as long
		runs = 1
	default:
		burn(t)
	}
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			want := identityOf(t, s)
			for _, procs := range processors {
				was := runtime.GOMAXPROCS(procs)
				for i := range runs {
					if got := run(t, 7, s.run).Identity(); got != want {
						t.Errorf("run %d with %d processors: %s, want %s as in the first run", i, procs, got, want)
					}
				}
				runtime.GOMAXPROCS(was)
			}
		})
	}
}

// Another seed gives other bytes, and the scenarios succeed whatever faults a seed makes of their
// links.
func TestSeeds(t *testing.T) {
	testenv.FullOnly(t, "a sweep over seeds")
	seeds := uint64(testenv.Size(4, 4, 400))
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			seen := map[string]uint64{}
			for seed := range seeds {
				id := run(t, seed, s.run).Identity()
				if was, ok := seen[id]; ok {
					t.Errorf("the seeds %d and %d have one identity", was, seed)
				}
				seen[id] = seed
			}
		})
	}
}

// A bad link loses frames, and TCP retransmits them.
func TestBadLink(t *testing.T) {
	lost, again := map[string]uint64{}, uint64(0)
	run(t, 7, func(w *World) {
		lossyQueues(w)
		lost, again = w.Stats().Lost, w.topology.hosts[0].Stats().TCP.Retransmits
	})
	if lost["drop"] == 0 || again == 0 {
		t.Errorf("lost on a bad link: %v, retransmitted: %d", lost, again)
	}
}

var identityLine = regexp.MustCompile(`identity=([0-9a-f]{64})`)

// identityOf runs a scenario in a process of its own.
func identityOf(t *testing.T, s scenario) string {
	t.Helper()
	return identityIn(t, s, must1(os.Executable()))
}

func identityIn(t *testing.T, s scenario, binary string) string {
	t.Helper()
	out, err := childOf(t, binary, "identity of "+s.name)
	m := identityLine.FindStringSubmatch(out)
	if err != nil || m == nil {
		t.Fatalf("the other process: %v\n%s", err, out)
	}
	return m[1]
}
