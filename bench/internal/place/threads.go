package place

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The kernel does a receiver's work in the system call that sends, until there is too much of
// it. Threads of the kernel, ksoftirqd, one on each CPU, do the rest. They are in no control
// group of the benchmark, and cannot be moved into one. On a machine that does nothing else their
// time belongs to the benchmark.

// softirqThreads returns the files that have the running time of these threads.
func softirqThreads() (files []string) {
	names, _ := filepath.Glob("/proc/[0-9]*/comm") // the pattern is right
	for _, name := range names {
		if comm, err := os.ReadFile(name); err == nil && strings.HasPrefix(string(comm), "ksoftirqd/") {
			files = append(files, filepath.Join(filepath.Dir(name), "schedstat"))
		}
	}
	return files
}

// ownThreads returns the same files of this process.
func ownThreads() []string {
	files, _ := filepath.Glob("/proc/self/task/*/schedstat")
	return files
}

// ranFor returns how long the threads of these files have run.
func ranFor(files []string) (sum time.Duration, err error) {
	for _, file := range files {
		data, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) { // the thread has just ended
			continue
		}
		if err != nil {
			return 0, err
		}
		ran, _, _ := strings.Cut(string(data), " ")
		ns, err := strconv.ParseInt(ran, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s is not understood: %w", file, err)
		}
		sum += time.Duration(ns)
	}
	return sum, nil
}
