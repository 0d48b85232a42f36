package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/process"
)

// The tests of processes that do run are in internal/tests/overlay.

func init() {
	misuse["calls Main"] = func(t *testing.T) {
		Test(t, func(w *World) {
			w.Hosts("node", 3, HostConfig{Program: Main(func() { panic("it runs") })})
			time.Sleep(time.Second)
		})
	}
	misuse["calls Do"] = func(t *testing.T) {
		Test(t, func(w *World) {
			w.Host("a").Do(func() { panic("it runs") })
			panic("it runs on")
		})
	}
}

func TestMainAndDoNameWhatTheyNeed(t *testing.T) {
	if hasOverlay {
		t.Skip("the overlay is present")
	}
	remedy := `run "ringtail sim test" in place of "go test"`
	if !process.Supported {
		remedy = "need Linux on amd64 or arm64"
	}
	for _, what := range []string{"calls Main", "calls Do"} {
		out, err := child(t, what)
		if err == nil || strings.Count(out, remedy) != 1 || strings.Contains(out, "panic") {
			t.Errorf("a test that %s must fail, and print %s once; got %v:\n%s", what, remedy, err, out)
		}
	}
}
