//go:build unix

package main

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// shareStderr duplicates standard error for the test binaries, which inherit it through go test, and returns the
// variables that tell package sim. A search prints its progress there, because go test buffers a package's output.
func shareStderr() (variables []string) {
	fd, err := inheritable(uintptr(unix.Stderr))
	if err != nil {
		return nil // the progress stays in the output of the test
	}
	return []string{fmt.Sprintf("RINGTAIL_SIM_PROGRESS=%d", fd)}
}

// shareLifeline gives the test binaries one end of a pipe, and returns the variables that tell package sim. They end when cut
// closes the other end, or when this process ends in any way. The go command passes no signal on to them.
func shareLifeline() (variables []string, cut func(), err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	fd, err := inheritable(r.Fd())
	if err != nil {
		w.Close()
		return nil, nil, err
	}
	cut = func() {
		w.Close()
		unix.Close(fd)
	}
	return []string{fmt.Sprintf("RINGTAIL_SIM_LIFELINE=%d", fd)}, cut, nil
}

// inheritable returns a duplicate of a descriptor that stays open in the programs that this process starts, and in theirs.
func inheritable(fd uintptr) (int, error) {
	const lowest = 100 // if a wrapper of the test binary closes it, no other file soon has this number
	return unix.FcntlInt(fd, unix.F_DUPFD, lowest)
}
