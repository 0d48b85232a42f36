package runner

import (
	"fmt"
	"runtime"
	"time"

	"github.com/ringtail-net/ringtail/stack"
)

// Overlay has the methods that "ringtail sim test" adds to a type of package runtime. They are
// described in cmd/ringtail/internal/overlay/added/runtime.go.txt.
type Overlay interface {
	RingtailBegin(seed uint64)
	RingtailEnd()
	RingtailRelease()
	RingtailFreeze()
}

var _, hasOverlay = FindOverlay()

// FindOverlay returns the controls of Go's runtime, and whether they exist. If not, the methods do nothing.
func FindOverlay() (Overlay, bool) {
	if o, ok := any(new(runtime.Func)).(Overlay); ok {
		return o, true
	}
	return noOverlay{}, false
}

type noOverlay struct{}

func (noOverlay) RingtailBegin(uint64) {}
func (noOverlay) RingtailEnd()         {}
func (noOverlay) RingtailRelease()     {}
func (noOverlay) RingtailFreeze()      {}

// Versions returns the versions that an identity depends on beside the seed.
func Versions() string {
	goVersion := runtime.Version()
	if hasOverlay {
		goVersion += " by ringtail sim test"
	}
	return fmt.Sprintf("%s, gVisor %s, %s/%s", goVersion, stack.GVisorVersion(), runtime.GOOS, runtime.GOARCH)
}

// syncHook is a method that the overlays of earlier releases lack, so it is not part of Overlay.
var syncHook, _ = any(new(runtime.Func)).(interface{ RingtailBeforeSync(func(pc uintptr)) })

// CanPreempt reports whether the runtime supports [BeforeSync].
func CanPreempt() bool { return syncHook != nil }

// BeforeSync makes the goroutines of the running world call f before they lock a mutex or use a
// channel. pc is the return address of that operation. A nil f ends the calls.
func BeforeSync(f func(pc uintptr)) {
	if syncHook != nil {
		syncHook.RingtailBeforeSync(f)
	}
}

// atomicHook is like syncHook, and came with a still later release.
var atomicHook, _ = any(new(runtime.Func)).(interface{ RingtailBeforeAtomic(func(pc uintptr)) })

// CanPreemptAtomics reports whether the runtime supports [BeforeAtomic].
func CanPreemptAtomics() bool { return atomicHook != nil }

// BeforeAtomic is [BeforeSync] for the methods of sync.Map and of the types of sync/atomic.
func BeforeAtomic(f func(pc uintptr)) {
	if atomicHook != nil {
		atomicHook.RingtailBeforeAtomic(f)
	}
}

// level3Hooks are like syncHook, and came with level 3 of realism.
var level3Hooks, _ = any(new(runtime.Func)).(interface {
	RingtailAtOther(func(pc uintptr))
	RingtailVaryMaps()
})

// UseLevel3 is [BeforeSync] for go statements, sleeps, WaitGroup, Cond, Once, contexts and timers. It also lets each
// iteration over a map have another order. It reports whether the runtime supports that.
func UseLevel3(f func(pc uintptr)) bool {
	if level3Hooks == nil {
		return false
	}
	level3Hooks.RingtailAtOther(f)
	level3Hooks.RingtailVaryMaps()
	return true
}

// level4Hooks are like syncHook, and came with level 4 of realism.
var level4Hooks, _ = any(new(runtime.Func)).(interface {
	RingtailAtLate(atStart, atWake func(pc uintptr))
	RingtailStall(nanoseconds int64)
})

// HasLevel4 reports whether the runtime supports [AtLate] and [Stall].
func HasLevel4() bool { return level4Hooks != nil }

// AtLate makes the goroutines of the running world call atStart when they start, and atWake after
// an operation that has blocked them. pc is the return address of the go statement or operation.
func AtLate(atStart, atWake func(pc uintptr)) { level4Hooks.RingtailAtLate(atStart, atWake) }

// Stall sleeps in a test's own bubble. It returns early if time cannot pass, as during
// synctest.Wait.
func Stall(d time.Duration) { level4Hooks.RingtailStall(int64(d)) }

// bubbleHooks are like syncHook, and came with the seeds of synctest bubbles.
var bubbleHooks, _ = any(new(runtime.Func)).(interface {
	RingtailIsNested() bool
	RingtailTurns() uint64
})

// InOwnBubble reports whether the caller is in a synctest bubble that a test of -sim.all has begun.
func InOwnBubble() bool { return bubbleHooks != nil && bubbleHooks.RingtailIsNested() }

// Turns returns a number that changes unless the goroutines of the running world or bubble stand
// still.
func Turns() uint64 {
	if bubbleHooks == nil {
		return 0
	}
	return bubbleHooks.RingtailTurns()
}

// ParkSpinners lets the other goroutines of the running world continue while one goroutine spins in
// a loop that only reads memory. Virtual time also advances, if the next timer is at most horizon
// away. ParkSpinners does nothing if the overlay does not support it.
func ParkSpinners(horizon time.Duration) {
	if hook, ok := any(new(runtime.Func)).(interface{ RingtailParkSpinners(horizon int64) }); ok {
		hook.RingtailParkSpinners(int64(horizon))
	}
}
