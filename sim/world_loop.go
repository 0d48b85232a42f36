package sim

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// defaultLimit is the limit of a world unless Limit changes it. idleLimit is how long nothing at all
// may happen in a world of Test that has a longer limit than that. When the function of the test has
// returned, goroutines have closeTime to end by net.ErrClosed. Then the context of the test ends and
// its cleanups run, and after cleanupTime no goroutine may be left.
const (
	defaultLimit = 7 * 24 * time.Hour
	idleLimit    = 365 * 24 * time.Hour
	closeTime    = time.Minute
	cleanupTime  = time.Hour
)

// Limit changes how much time may pass in a world of Test before it counts as stuck. In a stepped
// world it is the time that may pass while the program waits and no call of it completes. Without a
// limit a program that waits for ever would never end if the keep-alives of a connection go on. The
// default is a week.
func (w *World) Limit(d time.Duration) { w.do(func() { w.limit = int64(d) }) }

// drive is the event loop. It does one thing after the other, each when all goroutines of the bubble
// wait, and lets time pass if there is nothing to do.
func (w *World) drive(end <-chan struct{}) {
	w.timer = time.NewTimer(idleLimit)
	w.loopMu.Lock()
	defer w.loopMu.Unlock()
	for {
		if !w.idle {
			w.loopMu.Unlock()
			synctest.Wait()
			w.loopMu.Lock()
			w.idle = true
			if !w.stuck {
				w.now = w.clock()
				w.forward()
				// All goroutines wait, so their tasks are in the lists already. If the wakeup
				// stayed in the channel, the next sleep would return at once, and the event loop would
				// wait for all goroutines once more.
				select {
				case <-w.wakeup:
				default:
				}
			}
			w.idleCount.Add(1)
			w.run.NoteFailure(w.T)
			w.page.noteFailure(w)
		}
		if w.step() {
			continue
		}
		if !w.sleep(end) {
			w.mu.Lock()
			w.over, w.sleeping = true, false
			w.mu.Unlock()
			for w.step() {
			}
			return
		}
		w.idle = false
	}
}

// sleep lets time pass until the next event, or until a goroutine posts a task. It returns false if
// the world has ended.
func (w *World) sleep(end <-chan struct{}) bool {
	w.mu.Lock()
	when, ok := w.events.next(w.minDelay)
	w.sleeping = true
	w.mu.Unlock()
	if !ok || w.stuck {
		when = w.now + int64(idleLimit)
	}
	if !w.stuck && when > w.limit && w.now < w.limit {
		when = w.limit
	}
	due := w.timer.C
	if w.stuck {
		due = nil // package synctest reports the goroutines that still wait now
	} else {
		w.timer.Reset(time.Duration(when - w.now))
	}
	w.loopMu.Unlock()
	select {
	case <-due:
		w.loopMu.Lock()
		if now := w.clock(); !ok || now >= w.limit {
			w.failStuck(now, ok)
		}
	case <-w.wakeup:
		w.loopMu.Lock()
		// Reset of a running timer would make the runtime search all timers of the program.
		w.timer.Stop()
		w.timer = time.NewTimer(idleLimit)
		if w.stuck && w.clock() > w.now+int64(cleanupTime) {
			panic("sim: the program goes on though it was stuck and all its hosts were ended")
		}
	case <-end:
		w.loopMu.Lock()
		return false
	}
	return true
}

// failStuck fails the test and crashes all hosts, which ends the calls that wait for them.
func (w *World) failStuck(now int64, alive bool) {
	w.stuck, w.now = true, now
	w.forward()
	why := fmt.Sprintf("%v have passed (see World.Limit)", time.Duration(now))
	if !alive {
		why = "nothing can happen on the network any more"
	}
	w.T.Errorf("sim: %s, and the program still waits:\n%s", why, w.waiting())
	for _, h := range w.hosts {
		h.crash()
	}
}

// waiting lists the pending calls. Of equal ones it lists the first, and how many more there are. It
// also lists the programs that have not returned since a crash.
func (w *World) waiting() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var fs []*pendingOp
	for _, f := range w.pendingOps {
		fs = append(fs, f)
	}
	slices.SortFunc(fs, func(a, b *pendingOp) int {
		return cmp.Or(a.compareCall(b), cmp.Compare(a.task.key.arrival, b.task.key.arrival))
	})
	var b strings.Builder
	for i, next := 0, 0; i < len(fs); i = next {
		f := fs[i]
		for next = i + 1; next < len(fs) && f.compareCall(fs[next]) == 0; next++ {
		}
		k := &f.task.key
		fmt.Fprintf(&b, "\thost %s: %v on %v socket %d", f.s.host.name, k.kind, f.op.Network, k.sock)
		if to := f.peer(); to.IsValid() {
			fmt.Fprintf(&b, " to %v", to)
		}
		fmt.Fprintf(&b, ", since %v", time.Duration(f.since))
		if f.detached {
			b.WriteString(", and nobody waits for it")
		}
		if more := next - i - 1; more > 0 {
			fmt.Fprintf(&b, "; %d more like it", more)
		}
		b.WriteByte('\n')
	}
	for _, p := range w.ending {
		fmt.Fprintf(&b, "\thost %s: its program has not ended since the crash at %v\n", p.Host.name, time.Duration(p.crashed))
	}
	if b.Len() == 0 {
		b.WriteString("\tno call on a host is pending: the program waits for itself\n")
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// compareCall compares two calls without their sockets.
func (f *pendingOp) compareCall(o *pendingOp) int {
	return cmp.Or(
		cmp.Compare(f.s.host.number, o.s.host.number),
		cmp.Compare(f.op.Kind, o.op.Kind),
		cmp.Compare(f.op.Network, o.op.Network),
		compareBool(f.detached, o.detached),
		f.peer().Compare(o.peer()),
	)
}

// peer returns the destination of a connect, and a zero value for other calls.
func (f *pendingOp) peer() netip.AddrPort {
	if f.op.Kind != api.KindConnect {
		return netip.AddrPort{}
	}
	return f.op.Addr
}
