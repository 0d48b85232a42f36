// Package loop is the event loop of one core of a host. It decides which goroutine runs a turn and
// when, and the [Core] decides what a turn does. The loop owns the core's lock, the mailbox of posted
// tasks, the requested and the deferred work, the leader's sleep, and the background poller.
//
// A call that may finish without a turn looks like this:
//
//	if !l.TryLock() {
//		l.Submit(loop.Task{Op: op}) // the goroutine that holds the lock will execute it
//		return
//	}
//	write(op)
//	if !l.DeferWrite(now) {
//		flush()
//	}
//	l.Unlock()
//
// # The invariant
//
// When every goroutine is blocked, no work is posted, requested or deferred and no timer is due,
// unless the timer of the background poller is armed.
//
// In other words, no wake-up is lost. Two handshakes keep the invariant. In each of them, both
// sides first write their own atomic variable and then read the variable of the other side, so at
// least one side sees the other.
//
//   - The lock. A goroutine records its work, and then tries the lock. The holder releases the lock,
//     and then checks for work.
//   - The sleep. A goroutine records its work, and then checks whether the leader sleeps. The leader
//     publishes its deadline, and then checks for work.
//
// Work may therefore wait only while no leader sleeps. In that state either a leader is awake and
// will check for work before it sleeps, or there is no leader and the poller's timer is armed.
package loop
