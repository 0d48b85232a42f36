package wgquick

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	wg "golang.zx2c4.com/wireguard/device"
)

// warnEvery is the least time between two warnings of a running tunnel, in seconds. Without a network every packet causes one.
const warnEvery = 60

// warnOfFile logs the parts of the file that have no effect.
func (d *device) warnOfFile(log *slog.Logger) {
	prefix := d.Rx.Name + ": "
	if lines := d.file.commands; len(lines) > 0 {
		log.Warn(prefix+"the commands of PreUp, PostUp, PreDown and PostDown are not run: a firewall that they set up is missing", "lines", lines)
	}
	if lines := d.file.skipped; len(lines) > 0 {
		log.Warn(prefix+"sections other than [Interface] and [Peer] are skipped", "lines", lines)
	}
	if d.unresolved != nil {
		log.Warn(fmt.Sprintf("%s%v; the next try is in %v", prefix, d.unresolved, resolveEvery))
	}
}

func (d *device) debugf(format string, args ...any) {
	d.sessions.observe(format, args)
	d.logf(slog.LevelDebug, format, args)
}

// warnf logs a warning. If the last one is recent, it logs at the debug level.
func (d *device) warnf(format string, args ...any) {
	level, now := slog.LevelDebug, time.Now().Unix()
	if last := d.warnedAt.Load(); now-last >= warnEvery && d.log.Load() != nil && d.warnedAt.CompareAndSwap(last, now) {
		level = slog.LevelWarn
	}
	d.logf(level, format, args)
}

// logf logs a message of wireguard-go. That would print a peer as a part of its public key.
func (d *device) logf(level slog.Level, format string, args []any) {
	log, ctx := d.log.Load(), context.Background()
	if log == nil || !log.Enabled(ctx, level) {
		return
	}
	for i, arg := range args {
		if p, ok := arg.(*wg.Peer); ok {
			args[i] = "peer " + d.sessions.byPeer[p].name
		}
	}
	log.Log(ctx, level, d.Rx.Name+": "+fmt.Sprintf(format, args...))
}
