//go:build overlay

package overlay

import (
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
)

var garbage []byte

// The test runs in a child, because only the first garbage collection of a process starts the collector's goroutines.
func TestEndedProcessStartsTheCollector(t *testing.T) {
	if !isChild {
		if out, err := child(t, t.Name(), "-test.timeout=1m"); err != nil {
			t.Error(out)
		}
		return
	}
	sim.Test(t, func(w *sim.World) {
		w.NewHost("a", sim.HostConfig{Program: sim.Main(func() {
			go func() {
				for range 64 {
					garbage = make([]byte, 1<<20)
				}
			}()
			os.Exit(0)
		})})
		time.Sleep(time.Second)
	})
}
