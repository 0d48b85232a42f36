// Package killed has a test whose operating-system process is killed, as by the OOM killer.
package killed

import (
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

var hasBegun atomic.Bool

// A signal that the test sent itself would be simulated. This goroutine is outside of the world.
func init() {
	go func() {
		for !hasBegun.Load() {
			time.Sleep(time.Millisecond)
		}
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}()
}

func TestIsKilled(t *testing.T) {
	println("panic: this one was recovered, so it is not the cause")
	for {
		hasBegun.Store(true)
	}
}
