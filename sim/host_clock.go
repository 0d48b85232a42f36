package sim

import (
	"context"
	"errors"
	"net"
	"time"
)

// Now returns the time on the host's own clock; see [HostConfig].Skew.
func (h *Host) Now() time.Time { return h.hostTime(h.w.loop.clock()) }

// hostTime returns the time of the host's clock at ns nanoseconds of the world.
func (h *Host) hostTime(ns int64) time.Time {
	return h.w.loop.at(ns + gain(ns, h.cfg.Drift) + int64(h.skew()))
}

// creepStep is about the time that a program needs to read the clock and to use the result.
const creepStep = 100 * time.Nanosecond

// creep is the clock of a process of -sim.all, whose host has no drift. Each reading advances the host's clock, because
// tests assume that time passes between two statements. The goroutines of a world run one at a time, and an atomic
// operation would hide their races from the race detector.
//
//go:norace
func (h *Host) creep(now int64) int64 {
	h.crept += int64(creepStep)
	return now + int64(h.skew())
}

// skew returns how far the host's clock is ahead, apart from its drift.
//
//go:norace
func (h *Host) skew() time.Duration { return h.cfg.Skew + time.Duration(h.crept) }

// gain returns how far a clock with a drift is ahead after ns.
func gain(ns, drift int64) int64 {
	const million = 1_000_000
	if drift == 0 {
		return 0
	}
	return ns/million*drift + ns%million*drift/million
}

// worldTime returns the first time of the world at which the host's clock shows t.
func (h *Host) worldTime(t time.Time) int64 {
	ns := h.w.loop.ns(t.Add(-h.skew()))
	if h.cfg.Drift == 0 {
		return ns
	}
	when := int64(float64(ns) / (1 + float64(h.cfg.Drift)/1e6))
	for h.hostTime(when).Before(t) {
		when += 1 + int64(t.Sub(h.hostTime(when)))/2
	}
	return when
}

// A processClock is the clock of a host for package time. Its times are nanoseconds since 1970.
type processClock struct {
	begin int64 // of the world
	skew  int64
	drift int64
}

// read returns what the clock shows at a time of the world.
func (c processClock) read(now int64) int64 { return now + gain(now-c.begin, c.drift) + c.skew }

// expiry returns the first time of the world at which the clock has advanced by d since now.
func (c processClock) expiry(now, d int64) int64 {
	const million = 1_000_000
	const never = 1 << 58 // nine years; the conversion of a longer timer could overflow
	if c.drift == 0 || d <= 0 || d > never {
		return now + d
	}
	rate := million + c.drift
	when := now + d/rate*million + d%rate*million/rate - 2 // early enough for any rounding in gain
	for c.read(when)-c.read(now) < d {
		when++
	}
	return when
}

// A readiness records whether the addresses of a started host can be used.
type readiness struct {
	done chan struct{}
	over bool // used by the event loop only
	err  error
}

// canceledContext has ended: with it [stack.Host.Ready] returns at once.
var canceledContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// check asks the stack whether the addresses are ready.
func (r *readiness) check(h *Host) {
	if r.over {
		return
	}
	if err := h.stack.Ready(canceledContext); !errors.Is(err, context.Canceled) {
		r.finish(h.w, err)
	}
}

// finish records the result and wakes the goroutines in Ready.
func (r *readiness) finish(w *World, err error) {
	if r.over {
		return
	}
	r.over, r.err = true, err
	w.loop.queueWake(func() { close(r.done) })
}

// Ready waits until the host's addresses are usable; see [stack.Host.Ready]. IPv4 addresses are
// usable at once, and IPv6 addresses after a second or two. In a stepped world, Ready advances the
// clock itself.
func (h *Host) Ready(ctx context.Context) error {
	r := h.ready.Load()
	if h.w.loop.isStepped() {
		if !h.w.RunUntil(func() bool { return r.over || ctx.Err() != nil }) {
			return errors.Join(errors.New("sim: nothing happens any more"), h.stack.Ready(canceledContext))
		}
		if !r.over {
			return ctx.Err()
		}
		return r.err
	}
	if h.w.loop.isOver() {
		return net.ErrClosed // the channel belongs to a bubble that has ended
	}
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
