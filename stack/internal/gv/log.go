package gv

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"github.com/ringtail-net/ringtail/internal/base/throttle"
	gvisor "gvisor.dev/gvisor/pkg/log"
)

// gVisor logs to a target that is global to the process. The default is standard
// error, to which a library must not log. The first host replaces the target: messages
// then go to the Logger of the host that was created last.
var (
	setGVisorTarget sync.Once
	gvisorLogger    atomic.Pointer[logTarget]
)

// A logTarget is a logger that repeats each of gVisor's warnings at most once a minute, because a peer
// can cause one with each packet.
type logTarget struct {
	*slog.Logger
	warnings sync.Map // a *throttle.Counter for each format string
}

// SetLogger sends the log messages of all gVisor stacks in the process to l.
func SetLogger(l *slog.Logger) {
	if hrtimer.IsVirtual(time.Now()) {
		// A stack outside this testing/synctest bubble may log too. A goroutine that it starts would
		// end the process by waking a goroutine of the bubble.
		l = logqueue.Passive(l)
	}
	gvisorLogger.Store(&logTarget{Logger: l})
	setGVisorTarget.Do(func() { gvisor.SetTarget(emitter{}) })
}

// emitter implements gVisor's log.Emitter.
type emitter struct{}

func (emitter) Emit(_ int, level gvisor.Level, now time.Time, format string, v ...any) {
	target := gvisorLogger.Load()
	to := slog.LevelInfo
	var args []any
	switch level {
	case gvisor.Warning:
		counter, _ := target.warnings.LoadOrStore(format, new(throttle.Counter))
		count := counter.(*throttle.Counter).Add(now, 1)
		if count == 0 {
			return
		}
		to = slog.LevelWarn
		args = []any{"count", count}
	case gvisor.Debug:
		to = slog.LevelDebug
	}
	target.Log(context.Background(), to, "gvisor: "+fmt.Sprintf(format, v...), args...)
}
