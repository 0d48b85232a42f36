package exampletest

import (
	"bufio"
	"context"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// opened passes the device of the driver "losable" to LoseDevice.
var opened = make(chan hal.Device, 1)

func init() {
	hal.Register(hal.Driver{Name: "losable", Open: func(hal.Spec) (hal.Device, error) {
		device, err := hal.Open("loopback:")
		if err == nil {
			opened <- device
		}
		return device, err
	}})
}

// LoseDevice runs an example, and closes its device when it has printed its first line. The test
// fails unless the example then ends by itself, with ENETDOWN. Calls must not overlap.
func LoseDevice(t testing.TB, run Run, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	out, in := io.Pipe()
	done := make(chan error, 1)
	go func() {
		defer in.Close()
		done <- run(ctx, append([]string{"--hal", "losable:", "--addr", "10.0.0.1/24"}, args...), in)
	}()
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatalf("the example ended before it was ready: %v", <-done)
	}
	go io.Copy(io.Discard, out)

	device := <-opened
	device.Close()
	if err := <-done; !errors.Is(err, syscall.ENETDOWN) || ctx.Err() != nil {
		t.Errorf("the example ended with %v, want ENETDOWN before its context ends", err)
	}
}
