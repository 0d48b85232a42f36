package gv

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	gvisor "gvisor.dev/gvisor/pkg/log"
)

// gVisor logs to a target that is global to the process. The default is standard
// error, to which a library must not log. The first host replaces the target: messages
// then go to the Logger of the host that was created last.
var (
	setGVisorTarget sync.Once
	gvisorLogger    atomic.Pointer[slog.Logger]
)

// SetLogger sends the log messages of all gVisor stacks in the process to l.
func SetLogger(l *slog.Logger) {
	gvisorLogger.Store(l)
	setGVisorTarget.Do(func() { gvisor.SetTarget(emitter{}) })
}

// emitter implements gVisor's log.Emitter.
type emitter struct{}

func (emitter) Emit(_ int, level gvisor.Level, _ time.Time, format string, v ...any) {
	to := slog.LevelInfo
	switch level {
	case gvisor.Warning:
		to = slog.LevelWarn
	case gvisor.Debug:
		to = slog.LevelDebug
	}
	gvisorLogger.Load().Log(context.Background(), to, "gvisor: "+fmt.Sprintf(format, v...))
}
