//go:build unix

package main

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// shareStderr duplicates standard error for the test binaries, which inherit it through go test, and returns the
// variables that tell package sim. A search prints its progress there, because go test buffers a package's output.
func shareStderr() (variables []string) {
	const lowest = 100 // if a wrapper of the test binary closes it, no other file soon has this number
	fd, err := unix.FcntlInt(uintptr(unix.Stderr), unix.F_DUPFD, lowest)
	if err != nil {
		return nil // the progress stays in the output of the test
	}
	return []string{fmt.Sprintf("RINGTAIL_SIM_PROGRESS=%d", fd)}
}
