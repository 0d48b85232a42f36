package core

import (
	"os"
	"os/exec"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/hal"
)

// A peer can predict the ports and sequence numbers of a seeded host, so no host that may have real
// peers or that runs in real time is seeded.
func TestOnlyLoopbackInABubbleIsSeeded(t *testing.T) {
	// A driver cannot be unregistered, and TestOpenNamesMissingImport needs a process without it.
	const inChild = "CORE_TEST_WITH_LOOPBACK"
	if os.Getenv(inChild) == "" {
		program, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		child := exec.CommandContext(t.Context(), program, "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	open := func(hal.Spec) (hal.Device, error) { return idleDevice{1}, nil }
	hal.Register(hal.Driver{Name: "loopback", Open: open})

	for name, test := range map[string]struct {
		config   Config
		cores    int
		inBubble bool
	}{
		"loopback":       {Config{HAL: "loopback:x"}, 1, true},
		"two cores":      {Config{HAL: "loopback:x"}, 2, false},
		"another driver": {Config{HAL: "single:x"}, 1, false},
		"an open device": {Config{HAL: "loopback:x", Device: idleDevice{1}}, 1, false},
	} {
		if test.config.isSeeded(test.cores) {
			t.Errorf("%s: the host is seeded in real time", name)
		}
		synctest.Test(t, func(t *testing.T) {
			if got := test.config.isSeeded(test.cores); got != test.inBubble {
				t.Errorf("%s: seeded in a bubble: %v, want %v", name, got, test.inBubble)
			}
		})
	}
}
