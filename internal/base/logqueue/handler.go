package logqueue

import (
	"context"
	"log/slog"
)

// A handler queues its records for the next handler.
type handler struct {
	next      slog.Handler
	queue     *Queue
	isPassive bool // Handle starts no goroutine
}

// Passive returns a logger like log that never starts the goroutine of log's queue. Its records stay
// queued until another record arrives, or until Flush or Wait. If log has no queue, Passive returns log.
func Passive(log *slog.Logger) *slog.Logger {
	h, ok := log.Handler().(handler)
	if !ok {
		return log
	}
	h.isPassive = true
	return slog.New(h)
}

// Enabled calls the next handler at once. If the queue's goroutine did that, debug records that are
// never written could displace the warnings.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.next.Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	h.queue.add(&entry{to: h.next, record: r.Clone(), key: ctx.Value(coalescingKey{})})
	if !h.isPassive {
		h.queue.startWriter()
	}
	return nil
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.next = h.next.WithAttrs(attrs)
	return h
}

func (h handler) WithGroup(name string) slog.Handler {
	h.next = h.next.WithGroup(name)
	return h
}
