package gate

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/throttle"
)

// A journal keeps lines for the log until the caller holds no lock, because a log may write to the host's own
// sockets. It repeats a kind of line at most once a minute. It is safe for concurrent use.
type journal struct {
	log *slog.Logger

	mu    sync.Mutex
	kinds map[lineKind]*throttle.Counter
	lines []line
}

type lineKind struct{ message, remedy string }

type line struct {
	level   slog.Level
	message string
	args    []any
}

// warn adds a warning, unless one of its kind is recent. It reports whether it has added it.
func (j *journal) warn(now time.Time, message, remedy string, args ...any) bool {
	return j.add(now, lineKind{message, remedy}, line{slog.LevelWarn, message, append(args, "remedy", remedy)})
}

// inform is like warn, for a line that asks for no action.
func (j *journal) inform(now time.Time, message string, args ...any) {
	j.add(now, lineKind{message: message}, line{slog.LevelInfo, message, args})
}

func (j *journal) add(now time.Time, kind lineKind, l line) bool {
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
		return false
	}
	if count > 1 {
		l.args = append(l.args, "count", count)
	}
	j.lines = append(j.lines, l)
	return true
}

// flush writes the lines to the log.
func (j *journal) flush() {
	j.mu.Lock()
	lines := j.lines
	j.lines = nil
	j.mu.Unlock()
	for _, l := range lines {
		j.log.Log(context.Background(), l.level, l.message, l.args...)
	}
}
