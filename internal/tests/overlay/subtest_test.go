//go:build overlay

package overlay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
)

// TestFailingSubtest is the child of TestWorldHasSubtests.
func TestFailingSubtest(t *testing.T) {
	if isChild {
		sim.Test(t, func(w *sim.World) {
			w.T.Run("inner", func(t *testing.T) { t.Fatal("so it is") })
		})
	}
}

func TestWorldHasSubtests(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		begin := w.Now()
		w.T.Run("outer", func(t *testing.T) {
			t.Parallel()
			t.Run("inner", func(*testing.T) { time.Sleep(time.Hour) })
		})
		if took := w.Now().Sub(begin); took != time.Hour {
			w.T.Errorf("the subtests took %v in the world", took)
		}
	})
	out, _ := child(t, "TestFailingSubtest", "-sim.dir="+t.TempDir())
	for _, want := range []string{"--- FAIL: TestFailingSubtest/inner", "so it is", "this was seed 1"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

// TestPanickingSubtest is the child of TestPanicsOfSubtestsAreDistinct.
func TestPanickingSubtest(t *testing.T) {
	if isChild {
		sim.Test(t, func(w *sim.World) {
			w.T.Run("inner", func(t *testing.T) {
				t.Log("this is no error")
				panic([]string{"even", "odd"}[w.Seed()%2])
			})
		})
	}
}

func TestPanicsOfSubtestsAreDistinct(t *testing.T) {
	out, _ := child(t, "TestPanickingSubtest", "-sim.continue", "-sim.runs=2", "-sim.dir="+t.TempDir())
	for _, want := range []string{"(50%): panic: even at subtest_test.go", "(50%): panic: odd at subtest_test.go"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestTempDirExistsOnEveryHost(t *testing.T) {
	var dirs []string
	for range 2 {
		sim.Run(t, 1, func(w *sim.World) {
			dir := w.T.TempDir()
			dirs = append(dirs, dir)
			create := func() {
				f, err := os.OpenFile(filepath.Join(dir, "file"), os.O_CREATE|os.O_EXCL, 0o666)
				if err != nil {
					w.T.Fatal(err)
				}
				f.Close()
			}
			create() // on the machine
			w.Host("a").Do(create)
			w.Host("b").Do(create)
		})
	}
	if _, err := os.Stat(dirs[0]); err == nil || dirs[0] != dirs[1] {
		t.Errorf("the directories %q must have one name, and be removed", dirs)
	}
}
