package loop

import "github.com/ringtail-net/ringtail/internal/base/sched"

// timeSlice is a little less than Go's time slice, in ns.
const timeSlice = int64(sched.TimeSlice * 4 / 5)

// A goScheduler holds the calls by which a loop lets other goroutines run. Tests replace them.
type goScheduler struct {
	runOthers      func(global bool)
	awaitCollector func()
	addSpacers     func()
}

// newGoScheduler returns the real calls, unless [Config.Yield] is set.
func newGoScheduler(yield func(global bool)) goScheduler {
	if yield != nil {
		return goScheduler{yield, func() {}, func() {}}
	}
	return goScheduler{sched.Yield, sched.AwaitCollector, sched.AddSpacers}
}
