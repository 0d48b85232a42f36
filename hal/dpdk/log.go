//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"golang.org/x/sys/unix"
)

// logPipe receives what DPDK writes, through a pipe that does not block its writers. Each line
// has its level. logPipe keeps the last complaints for errors, and passes all lines to the
// loggers of open ports. It exists as long as the process.
type logPipe struct {
	w     int           // the end that DPDK writes to; 0: not open
	marks chan struct{} // mark was read

	linesMu sync.Mutex
	lines   []string // the last complaints

	loggersMu sync.Mutex
	loggers   []*slog.Logger
}

// keptLines is how many complaints an error quotes.
const keptLines = 8

// open creates the pipe, once.
func (l *logPipe) open() error {
	if l.w > 0 {
		return nil
	}
	r, w, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("a pipe for DPDK's log: %w", err)
	}
	defer w.Close()
	fd, err := unix.FcntlInt(w.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err == nil {
		err = unix.SetNonblock(fd, true)
	}
	if err == nil {
		err = toError(C.rt_eal_log_to(C.int(fd)))
	}
	if err != nil {
		r.Close()
		return fmt.Errorf("DPDK's log: %w", err)
	}
	l.w, l.marks = fd, make(chan struct{}, 1)
	go l.read(r)
	return nil
}

func (l *logPipe) read(r *os.File) {
	for s := bufio.NewScanner(r); s.Scan(); {
		switch line := s.Text(); {
		case line == mark:
			l.marks <- struct{}{}
		case len(line) > 1:
			l.add(int(line[0]-'0'), line[1:])
		}
	}
}

// slogLevel translates DPDK's levels: 1 is an emergency, 4 an error. Lines without a level did
// not come through DPDK's log.
func slogLevel(level int) slog.Level {
	switch {
	case level <= 0:
		return slog.LevelInfo
	case level <= 4:
		return slog.LevelError
	case level == 5:
		return slog.LevelWarn
	case level <= 7:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

func (l *logPipe) add(level int, line string) {
	l.keep(level, line)
	l.loggersMu.Lock()
	defer l.loggersMu.Unlock()
	for _, to := range l.loggers {
		to.Log(context.Background(), slogLevel(level), line)
	}
}

// keep stores a line if it is a complaint.
func (l *logPipe) keep(level int, line string) {
	l.linesMu.Lock()
	defer l.linesMu.Unlock()
	// EAL warns about each size of hugepages of which there are none, even if it uses another size.
	// A bond with LACP always warns that it needs regular bursts. An igb VF complains whenever
	// its PF refuses or ignores askPF.
	isRoutine := strings.Contains(line, "hugepages reported") || strings.Contains(line, "necessary to do TX burst") ||
		strings.Contains(line, "Unable to set VF vlan")
	isComplaint := level > 0 && level <= 5 && !isRoutine
	if isComplaint && !slices.Contains(l.lines, line) {
		l.lines = append(l.lines, line)
	}
	if len(l.lines) > keptLines {
		// Keep the lines that name a known cause, because many lines about its effects may follow.
		oldest := max(0, slices.IndexFunc(l.lines, func(line string) bool { return remedyFor(line) == "" }))
		l.lines = slices.Delete(l.lines, oldest, oldest+1)
	}
}

// mark is a line of this package. When it has been read, everything written before it has been
// read too.
const mark = "-"

// sync waits until everything written so far has been read. The caller holds eal's lock.
func (l *logPipe) sync() {
	if _, err := unix.Write(l.w, []byte(mark+"\n")); err == nil { // if the pipe is full, a few lines may be missing
		<-l.marks
	}
}

// clear drops the complaints so far, so that an error quotes only later ones.
func (l *logPipe) clear() {
	l.sync()
	l.linesMu.Lock()
	defer l.linesMu.Unlock()
	l.lines = nil
}

// complaints returns the complaints since clear, for the text of an error: "" or ": …".
func (l *logPipe) complaints() string {
	l.sync()
	if said := l.recent(); said != "" {
		return ": " + said
	}
	return ""
}

// recent returns the last complaints that have been read, as one line. It does not need eal's lock.
func (l *logPipe) recent() string {
	l.linesMu.Lock()
	defer l.linesMu.Unlock()
	return strings.Join(l.lines, "; ")
}

// addLogger adds a logger, unless it is nil, and returns a function that removes it. The logger gets a
// queue, because a turn that closes a failed port calls sync, which waits for the reader of the pipe.
func (l *logPipe) addLogger(to *slog.Logger) (stop func()) {
	if to == nil {
		return func() {}
	}
	to, queue := logqueue.Wrap(to)
	l.loggersMu.Lock()
	defer l.loggersMu.Unlock()
	l.loggers = append(l.loggers, to)
	return func() {
		defer queue.Flush()
		l.sync()
		l.loggersMu.Lock()
		defer l.loggersMu.Unlock()
		if i := slices.Index(l.loggers, to); i >= 0 {
			l.loggers = slices.Delete(l.loggers, i, i+1)
		}
	}
}
