package main

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// pin gives the calling goroutine a thread of its own, and binds that thread to a CPU.
func pin(cpu int) error {
	runtime.LockOSThread()
	var cpus unix.CPUSet
	cpus.Set(cpu)
	return unix.SchedSetaffinity(0, &cpus)
}
