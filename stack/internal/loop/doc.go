// Package loop is the event loop of one core of a host. It decides which goroutine runs a turn and
// when, and the [Core] decides what a turn does. The loop owns the core's lock, the mailbox of posted
// tasks, the requested and the deferred work, the leader's sleep, the poller and its watchdog.
//
// One goroutine, the leader, waits for the devices. It is a caller that waits for a completion, or else
// the core's poller. On a real device the goroutines of the net API never lead, so the poller serves
// them in rounds (poller.go):
//
//	receive all frames, and complete the oldest 32 reads
//	yield to the goroutines of those reads, whose writes are gathered meanwhile
//	ring one doorbell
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
// unless the timer of the poller is armed.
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
// will check for work before it sleeps, or the poller is running, or its timer is armed. A read that
// waits for the poller's next round is deferred work like any other. The invariant does not depend on
// the watchdog, which only shortens the wait for a CPU.
//
// Each check has a test in wakeup_test.go, and interleave_test.go checks the invariant on seeded
// interleavings of callers, parked goroutines, a leader, timers, the poller and the watchdog.
//
// # Heuristics
//
// The last column names the benchmark or test of package stack that shows the difference on one CPU,
// and the count for one exchange with and without the heuristic.
//
//	heuristic            limit or backoff          pays in
//	DeferAcks            20 ms                     Echo/2g/net: 2 frames, not 4
//	DeferWrite           64 writes or 200 µs       Cable/64: 0.5 doorbells, not 2
//	MayGather            16 calls after a gap      TestShortConnectionsTakeThreeSegments: 3 frames, not 5
//	ReadQuota            32 reads in a round       TestRequestsAreServedInOrder
//	all reads in a round after a gap of 8 ms       TestRoundGrowsAfterATimeSlice: a few rounds, not 100
//	Post                 64 ops or 200 µs          Serve/64/push: 1.4 turns, not 2.1, on gVisor's TCP
//	LockForCall          none                      net/http on two CPUs: 0.04 posted ops, not 2
//	DeferFrames          until the next wait       Bulk: 11 % fewer instructions
//	BatchWrite           64 to 16,384 writes       Datagrams/uso/single: 4 packets, not 32
//	BatchWrite, streams  shared with datagrams     TestFanOutSharesDoorbells: 5 doorbells, not 60
//	ReceiveFirst         2 to 256 reads            Echo/1g/net: no sleep, not 2
//	Spin                 100 polls                 an echo on a polled device: 15 % fewer instructions
//
// Package leader has two more for the callers that lead: Config.Open, and Config.Eager for several cores.
package loop
