package sim

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The sweep that proves the claim of determinism. It takes hours.
//
//	go test ./sim -run TestSoak -sim.soak -timeout 24h -v
//
// It continues where it was stopped: its progress is in the file whose name it prints. With -run
// 'TestSoak/(UDP|IPv6)' it has only two scenarios.
var soak = flag.Bool("sim.soak", false, "run the whole sweep of identities")

// A cell of the sweep is a number of runs of one scenario in one way.
type cell struct {
	scenario scenario
	way      string
	runs     int
	run      func(t *testing.T, s scenario) (identity string, world *World)
}

func (c cell) String() string { return c.scenario.name + ", " + c.way }

// sweep returns the cells of a scenario: 1,000 runs in one process with 1, 2 and 4 processors, 50
// processes, and 50 runs under the race detector. The long form of the everyday tests has a
// twentieth of that.
func sweep(s scenario, part int) (cells []cell) {
	for _, procs := range []int{1, 2, 4} {
		cells = append(cells, cell{s, fmt.Sprintf("with %d processors", procs), 1000 / part, func(t *testing.T, s scenario) (string, *World) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(procs))
			world := run(t, 7, s.run)
			return world.Identity(), world
		}})
	}
	return append(cells,
		cell{s, "in processes", 50 / part, func(t *testing.T, s scenario) (string, *World) { return identityOf(t, s), nil }},
		cell{s, "under the race detector", 50 / part, func(t *testing.T, s scenario) (string, *World) { return identityIn(t, s, detector(t)), nil }})
}

// withDetector is the file of this test with the race detector, once it is built.
var withDetector string

// detector builds this test with the race detector.
func detector(t *testing.T) string {
	if _, err := os.Stat(withDetector); err == nil {
		return withDetector
	}
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-race", "-c", "-o", withDetector, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return withDetector
}

func TestSoak(t *testing.T) {
	part := 1
	switch {
	case *soak:
	case testenv.Long():
		part = 20
	default:
		t.Skip("TestIdentity is the short form of this: -sim.soak runs all, -ringtail.long a twentieth")
	}
	burn(t)
	done := resume(t)
	withDetector = filepath.Join(t.TempDir(), "sim.test")
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			for _, c := range sweep(s, part) {
				done.sweep(t, c)
			}
		})
	}
	done.saved = time.Time{}
	done.save(t)
}

// sweep makes the runs of a cell that are still missing.
func (p *progress) sweep(t *testing.T, c cell) {
	begin := time.Now()
	for p.Runs[c.String()] < c.runs {
		p.check(t, c)
		if p.save(t) {
			t.Logf("%v: %d of %d runs", c, p.Runs[c.String()], c.runs)
		}
	}
	t.Logf("%v: %d runs of one identity, %v", c, c.runs, time.Since(begin).Round(time.Second))
}

// check makes one run.
func (p *progress) check(t *testing.T, c cell) {
	got, world := c.run(t, c.scenario)
	want := p.Identities[c.scenario.name]
	switch {
	case want == "":
		p.Identities[c.scenario.name] = got
	case got != want:
		t.Errorf("%v, run %d: %s, want %s", c, p.Runs[c.String()], got, want)
		if other := run(t, 7, c.scenario.run); world != nil && other.Identity() == want {
			t.Error(difference(other, world, p.Runs[c.String()]))
		}
		t.FailNow()
	}
	p.Runs[c.String()]++
}

// progress is the part of the sweep that this test binary has done.
type progress struct {
	Program    string // the sum of the test binary
	Identities map[string]string
	Runs       map[string]int

	file  string
	saved time.Time
}

// resume reads the saved progress, if it belongs to this test binary.
func resume(t *testing.T) *progress {
	p := &progress{file: filepath.Join(os.TempDir(), "ringtail-sim-soak.json")}
	if *soak {
		data, err := os.ReadFile(p.file)
		if err == nil {
			err = json.Unmarshal(data, p)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		t.Logf("progress is in %s; remove it to begin anew", p.file)
	}
	if sum := fmt.Sprintf("%x", sha256.Sum256(must1(os.ReadFile(must1(os.Executable()))))); p.Program != sum {
		p.Program, p.Identities, p.Runs = sum, map[string]string{}, map[string]int{}
	}
	return p
}

// save writes the progress from time to time, and reports whether it has.
func (p *progress) save(t *testing.T) bool {
	if !*soak || time.Since(p.saved) < 5*time.Second {
		return false
	}
	p.saved = time.Now()
	data, err := json.MarshalIndent(p, "", "\t")
	if err == nil {
		err = os.WriteFile(p.file, data, 0o666)
	}
	if err != nil {
		t.Fatal(err)
	}
	return true
}
