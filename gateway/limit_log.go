package gateway

import (
	"log/slog"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"github.com/ringtail-net/ringtail/internal/base/throttle"
)

// A limitLog logs that one limit has dropped something: the first time, and then at most once a minute,
// with a count. It is safe for concurrent use.
type limitLog struct {
	logger  *slog.Logger // never blocks; nil: nothing is logged
	counter throttle.Counter
}

// warn counts a drop, and logs the message if a line is due.
func (l *limitLog) warn(message string, args ...any) {
	if l.logger == nil {
		return
	}
	if count := l.counter.Add(time.Now(), 1); count > 0 {
		l.logger.WarnContext(logqueue.Coalesced(l), message, append([]any{"count", count}, args...)...)
	}
}
