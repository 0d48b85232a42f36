//go:build unix

package sim

import (
	"syscall"
	"time"
)

// cpu returns the CPU time of all threads of the process.
func cpu() time.Duration {
	var r syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &r))
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
