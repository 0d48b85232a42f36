package sched

import (
	"sync/atomic"
	"syscall"
	"time"
)

// monitorSleep is the longest sleep of the runtime's monitor thread after [Monitor.Wake]. It is
// about the delay of an ordinary preemption.
const monitorSleep = TimeSlice * 3 / 2

// A Monitor keeps Go's preemption working in a process that makes only raw system calls.
//
// The runtime's monitor thread preempts goroutines that compute. In an idle process, that thread
// sleeps until the timer that was first when it fell asleep, or until an ordinary system call. Such
// a call for each packet would cost much of what raw calls save. So a Monitor makes one call, and
// sets a timer that limits the thread's next sleeps.
//
// The zero value is ready for use by one goroutine at a time. It needs no cleanup.
type Monitor struct {
	timer   *time.Timer
	isArmed atomic.Bool
}

// Wake makes sure that the monitor thread runs soon. Call it when a descriptor has ended a sleep.
func (m *Monitor) Wake() {
	if m.isArmed.Load() {
		return
	}
	m.isArmed.Store(true)
	if m.timer == nil {
		m.timer = time.AfterFunc(monitorSleep, func() { m.isArmed.Store(false) })
	} else {
		m.timer.Reset(monitorSleep)
	}
	_, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) // syscall.Getpid makes a raw call
}
