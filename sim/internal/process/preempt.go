package process

import "time"

// Preempt takes the CPU from the caller for a duration of the world's time. If the caller's process
// ends meanwhile, the caller is not frozen at once, because it may hold a lock that all processes
// share. It runs until its next wait, and is not preempted again.
//
//go:norace
func Preempt(d time.Duration) {
	var h *hooks
	if swapper != nil {
		h = swapper.RingtailSwap(nil)
		defer swapper.RingtailSwap(h)
	}
	if h == nil || !h.Dead {
		time.Sleep(d)
	}
	if h != nil && h == contained && h.Dead { // no other process needs its locks, and it may never wait
		swapper.RingtailSwap(h)
		select {}
	}
}
