// Package hrtimer makes the timers of package time fire on time.
//
// On Linux an idle Go process waits in epoll_wait, whose timeout counts milliseconds, so a timer of
// 100 µs fires after 1.1 ms. A [Waker] ends that wait at the right moment, and the runtime then runs
// all timers that are due, including those of contexts and of read deadlines.
//
//	timer.Reset(d)
//	err := waker.WakeAfter(d)
//
// On other systems the runtime's wait is precise enough, and a Waker does nothing.
package hrtimer

import "time"

// IsVirtual reports whether now, the current time of some clock, comes from a simulation or a
// testing/synctest bubble. Only the machine's clock has a monotonic reading, which Round(0) strips.
func IsVirtual(now time.Time) bool { return now == now.Round(0) }
