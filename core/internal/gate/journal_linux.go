package gate

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/throttle"
)

// A journal writes the gate's log on a short-lived goroutine. The gate holds locks that a log may need if it
// writes to the host's own sockets, and a slow log must not delay new clients. A journal repeats a kind of line
// at most once a minute. It is safe for concurrent use.
type journal struct {
	log    *slog.Logger
	writer sync.WaitGroup

	mu    sync.Mutex
	kinds map[lineKind]*throttle.Counter
	lines []line // the first one is being written
}

type lineKind struct{ message, remedy string }

type line struct {
	level   slog.Level
	message string
	args    []any
}

// warn adds a warning, unless one of its kind is recent.
func (j *journal) warn(now time.Time, message, remedy string, args ...any) {
	j.add(now, lineKind{message, remedy}, line{slog.LevelWarn, message, append(args, "remedy", remedy)})
}

// inform is like warn, for a line that asks for no action.
func (j *journal) inform(now time.Time, message string, args ...any) {
	j.add(now, lineKind{message: message}, line{slog.LevelInfo, message, args})
}

func (j *journal) add(now time.Time, kind lineKind, l line) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.kinds == nil {
		j.kinds = map[lineKind]*throttle.Counter{}
	}
	if j.kinds[kind] == nil {
		j.kinds[kind] = new(throttle.Counter)
	}
	count := j.kinds[kind].Add(now, 1)
	if count == 0 {
		return
	}
	if count > 1 {
		l.args = append(l.args, "count", count)
	}
	j.lines = append(j.lines, l)
	if len(j.lines) == 1 {
		j.writer.Go(func() { j.write(l) })
	}
}

// write writes the first line and all later ones.
func (j *journal) write(first line) {
	for l, ok := first, true; ok; l, ok = j.next() {
		j.log.Log(context.Background(), l.level, l.message, l.args...)
	}
}

// next removes the line that has been written, and returns the next one.
func (j *journal) next() (_ line, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = j.lines[1:]
	if len(j.lines) == 0 {
		return line{}, false
	}
	return j.lines[0], true
}
