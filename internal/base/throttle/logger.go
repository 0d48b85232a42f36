package throttle

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/logqueue"
)

// A Logger repeats a kind of line at most once in an [Interval]. It is safe for concurrent use.
type Logger struct {
	log *slog.Logger

	mu    sync.Mutex
	kinds map[kind]*Counter
}

// A Line is a line of the log. Lines with the same message and remedy are of one kind.
type Line struct {
	Message string
	Remedy  string // makes the line a warning; empty if the line asks for no action
	Args    []any  // as for slog.Logger.Log
}

type kind struct{ message, remedy string }

// NewLogger returns a Logger that writes to log, which must not block (see package logqueue).
func NewLogger(log *slog.Logger) *Logger { return &Logger{log: log, kinds: map[kind]*Counter{}} }

// Warn adds a line with a remedy, at the current time.
func (l *Logger) Warn(message, remedy string, args ...any) {
	l.Add(time.Now(), Line{message, remedy, args})
}

// Add adds a line, unless a line of its kind is recent.
func (l *Logger) Add(now time.Time, line Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := kind{line.Message, line.Remedy}
	if l.kinds[k] == nil {
		l.kinds[k] = new(Counter)
	}
	count := l.kinds[k].Add(now, 1)
	if count == 0 {
		return
	}
	level := slog.LevelInfo
	args := append(line.Args, "count", count)
	if line.Remedy != "" {
		level = slog.LevelWarn
		args = append(args, "remedy", line.Remedy)
	}
	l.log.Log(logqueue.Coalesced(l.kinds[k]), level, line.Message, args...)
}
