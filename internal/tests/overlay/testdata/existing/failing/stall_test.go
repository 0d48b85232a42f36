//go:build stall

package failing

import (
	"syscall"
	"testing"
)

// These tests stop virtual time, which the simulator finds out only after many seconds.

func TestStallInKernel(t *testing.T) {
	var pipe [2]int
	syscall.Pipe(pipe[:])
	syscall.Read(pipe[0], make([]byte, 1))
}

func TestStallInLoop(t *testing.T) {
	for {
	}
}
