package main

import (
	"context"
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A command that serves outlasts a link that goes down. If its device is deleted, the command exits
// with the error, so that its supervisor restarts it.
func TestLostDeviceEndsTheCommand(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	for name, line := range map[string]string{
		"serve on queues": "serve --api queue",
		"serve on net":    "serve --api net",
		"proxy publishes": "proxy --publish 80:1",
		"proxy forwards":  "proxy --forward 0=10.77.0.1:1",
	} {
		t.Run(name, func(t *testing.T) {
			ns := netlab.New(t).Namespace("a")
			device := "tap:rt0?host=10.77.0.1/24&netns=" + ns.Name()
			args := append(strings.Fields(line), "--hal", device, "--addr", "10.77.0.2/24", "--no-address-check")
			ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
			defer cancel()
			var out, errOut buffer
			ended := make(chan int, 1)
			go func() { ended <- run(ctx, args, console{out: &out, err: &errOut, getenv: noEnv}) }()
			testenv.WaitUntil(t, "ready", func() bool { return len(ended) > 0 || strings.Contains(errOut.String(), "ready") })

			ns.Run("ip", "link", "set", "rt0", "down")
			ns.Run("ip", "link", "set", "rt0", "up")
			ns.Run("ping", "-c", "1", "-w", "60", "10.77.0.2")

			ns.Run("ip", "link", "delete", "rt0")
			code := <-ended
			if code != 1 || ctx.Err() != nil || !strings.Contains(errOut.String(), syscall.ENETDOWN.Error()) {
				t.Errorf("exit code %d: %s", code, &errOut)
			}
		})
	}
}
