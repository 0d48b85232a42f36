package api

import "time"

// Poll is like [LibOS.WaitNext], but never blocks, and may return 0. If the completion queue is
// empty and the transport is a [Turner], Poll runs one iteration of the transport's event loop and
// checks again. A program that busy-polls on a dedicated CPU therefore needs only a loop around
// Poll. If the queue is still empty and other goroutines find no CPU, Poll yields to them before it
// returns. While GOMAXPROCS leaves a CPU idle it does not yield, so a locked thread keeps running.
//
// Poll does not report that the LibOS has exited, and cannot poll a single token. For those cases,
// call [LibOS.WaitNext] or [LibOS.Wait] with a canceled context.
//
// [LibOS.Completions] explains which way of taking completions to choose.
func (l *LibOS) Poll(out []Completion) int {
	l.mu.Lock()
	defer l.unlockAndSend()
	l.keepTime()
	if l.completionQueue.n == 0 && l.turner != nil && !l.closed {
		near := l.near.lib
		l.mu.Unlock()
		near.turner.Turn()
		l.mu.Lock()
	}
	if l.completionQueue.n == 0 {
		l.idle()
	}
	n := l.takeReady(out)
	l.load.found(n)
	return n
}

// idle does the work that a polling goroutine would keep the runtime from doing. l.mu is held, and
// may be released meanwhile.
func (l *LibOS) idle() {
	now := time.Now()
	if _, isGoTimer := l.timers.(realTime); isGoTimer && l.agenda.isDue(now) {
		l.mu.Unlock()
		l.ring()
		l.mu.Lock()
	} else {
		l.yields.YieldIfDue(now, &l.mu)
	}
}
