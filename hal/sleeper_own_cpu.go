package hal

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/cgroup"
	"github.com/ringtail-net/ringtail/internal/base/sched"
)

// ownCPU decides whether a sleeper has a CPU to itself, so that it may poll instead of pausing. On a
// shared CPU, polling harms the sleeper as well as its neighbors: the kernel runs a thread that wakes
// from a pause at once, whereas a thread that polls has to wait for the time slices of the others.
//
// No system call tells whether a CPU is shared. So the sleeper tries polling, keeps offering its CPU
// to others, and measures for how long they take it. Only the goroutine in Wait calls the methods.
type ownCPU struct {
	checkLimits func() bool // limitsAllowPolling, except in tests
	isAllowed   atomic.Bool // the last result of checkLimits
	checkAt     time.Time   // the next call of checkLimits

	offerAt    time.Time     // the next call of yieldCPU
	lost       time.Duration // the time that others have taken; see tolerance
	retryAt    time.Time     // the CPU counts as shared until then
	retryDelay time.Duration // the last delay of retryAt
}

const (
	checkInterval = time.Second

	// After an offer, the sleeper keeps the CPU holdFactor times as long as the offer took, but at most
	// for maxHold. Each yield of the P wakes a thread of Go's scheduler, which searches for work for
	// some microseconds. Without a hold, that thread could have the CPU most of the time.
	holdFactor = 8
	maxHold    = 50 * time.Microsecond

	// A round of polls takes some microseconds. If it takes minLoss, something else has had the CPU.
	minLoss = 200 * time.Microsecond
	// A round counts as at most maxLoss, so that a single stall of the process changes nothing.
	maxLoss = 20 * time.Millisecond
	// The CPU is shared once the losses exceed a quarter of the undisturbed polling by tolerance.
	tolerance = 30 * time.Millisecond

	// Each try on a shared CPU delays some packets, so the time between tries doubles.
	minRetryDelay, maxRetryDelay = time.Second, time.Minute
)

// limitsAllowPolling reports whether the process has the CPU time and the Ps for polling. Polling
// would use up a quota, and the whole process would then stand still for the rest of each period.
// A quota that covers all CPUs of the process is harmless. Kubernetes sets one for exclusive CPUs.
func limitsAllowPolling() bool {
	return cgroup.CPUQuota() >= float64(runtime.NumCPU()) && !sched.IsCrowded()
}

// isFree reports whether the sleeper may poll. The limits can change at any time, and reading them
// is slow. So isFree reads them in the background, and returns false until it has the first result.
func (c *ownCPU) isFree(now time.Time) bool {
	if !now.Before(c.checkAt) {
		c.checkAt = now.Add(checkInterval)
		go func() { c.isAllowed.Store(c.checkLimits()) }()
	}
	return c.isAllowed.Load() && !now.Before(c.retryAt)
}

// offer lets a thread run that is waiting for this CPU. The kernel would often leave it waiting for
// milliseconds, and a thread with little work would never make the CPU count as shared.
func (c *ownCPU) offer(now time.Time) {
	if !now.Before(c.offerAt) {
		yieldCPU()
		c.offered(now, time.Since(now))
	}
}

// offered records how long an offer took.
func (c *ownCPU) offered(began time.Time, took time.Duration) {
	c.offerAt = began.Add(took + min(holdFactor*took, maxHold))
}

// polled records how long a round of polls took, including its yields.
func (c *ownCPU) polled(began time.Time, took time.Duration) {
	if took < minLoss {
		c.lost = max(c.lost-took/4, 0)
		return
	}
	c.lost += min(took, maxLoss)
	if c.lost <= tolerance {
		return
	}
	if began.Sub(c.retryAt) > maxRetryDelay {
		c.retryDelay = 0 // the last try has succeeded
	}
	c.retryDelay = min(max(2*c.retryDelay, minRetryDelay), maxRetryDelay)
	c.retryAt = began.Add(took + c.retryDelay)
	c.lost = 0
}
