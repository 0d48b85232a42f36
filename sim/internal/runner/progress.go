package runner

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// ProgressInterval is how often a process prints the progress of its searches. A test shortens it.
var ProgressInterval = 10 * time.Second

// progressVariable has a descriptor of the standard error of "ringtail sim test".
const progressVariable = "RINGTAIL_SIM_PROGRESS"

// commandStderr is the descriptor of progressVariable, or nil.
var commandStderr = inheritedFile(take(progressVariable))

// inheritedFile returns the file with a descriptor in decimal, or nil. A wrapper of go test -exec may have closed it.
func inheritedFile(descriptor string) *os.File {
	fd, err := strconv.ParseUint(descriptor, 10, 31)
	if err != nil {
		return nil
	}
	f := os.NewFile(uintptr(fd), "stderr")
	if _, err := f.Stat(); err != nil {
		f.Close() // otherwise its finalizer would close a later file with that descriptor
		return nil
	}
	return f
}

// lastProgress is when the process has last printed its progress. It is shared by all tests, so many
// short searches show their progress too.
var lastProgress = struct {
	sync.Mutex
	time.Time
}{Time: time.Now()}

// showProgress prints a line about the search of a test, unless the previous line is recent.
//
// Without -json, go test holds back the output of a package until its tests have ended. So the line
// goes past that command if there is a way.
func showProgress(t *testing.T, format string, args ...any) {
	lastProgress.Lock()
	defer lastProgress.Unlock()
	if searchID != "" || time.Since(lastProgress.Time) < ProgressInterval {
		return
	}
	lastProgress.Time = time.Now()
	line := t.Name() + ": " + fmt.Sprintf(format, args...) + notRunText() + "\n"
	withPackage := "sim: " + strings.TrimSuffix(filepath.Base(os.Args[0]), ".test") + "." + line
	if commandStderr != nil && testFlag("test.v") != "test2json" {
		fmt.Fprint(commandStderr, withPackage)
		return
	}
	fmt.Fprint(os.Stderr, "sim: "+line)
	if terminal := hiddenTerminal(); terminal != nil {
		defer terminal.Close()
		fmt.Fprint(terminal, withPackage)
	}
}

// hiddenTerminal opens the user's terminal if go test keeps standard error from it, and otherwise returns nil.
func hiddenTerminal() *os.File {
	byGoTest := testFlag("test.paniconexit0") == "true"
	info, err := os.Stderr.Stat()
	if !byGoTest || testing.Verbose() || err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return nil
	}
	terminal, _ := os.OpenFile("/dev/tty", os.O_WRONLY, 0) // nil if there is none
	return terminal
}

// testFlag returns the value of a flag of package testing.
func testFlag(name string) string { return flag.Lookup(name).Value.String() }
