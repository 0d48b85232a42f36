// Tests for "ringtail sim test", as they were written for commit ed429cec. They are never edited. ../commands.sh runs them.
package level3

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim"
)

// printDelays calls f several times, and prints how long each call took.
func printDelays(name string, f func()) {
	var delays []time.Duration
	for range 6 {
		start := time.Now()
		f()
		delays = append(delays, time.Since(start))
	}
	fmt.Println("result:", name, delays)
}

// preempt performs operations at which level 3 preempts a goroutine.
func preempt() {
	var (
		mutex sync.Mutex
		count atomic.Int32
		group sync.WaitGroup
		once  sync.Once
	)
	queue, cond, timer := make(chan int, 6), sync.NewCond(&mutex), time.NewTimer(time.Hour)
	printDelays("Mutex", func() { mutex.Lock(); mutex.Unlock() })
	printDelays("send", func() { queue <- 1 })
	printDelays("Int32", func() { count.Add(1) })
	printDelays("go", func() { go func() {}() })
	printDelays("WaitGroup", func() { group.Add(1); group.Done(); group.Wait() })
	printDelays("Cond", func() { cond.Broadcast() })
	printDelays("Once", func() { once.Do(func() {}) })
	printDelays("cancel", func() { _, cancel := context.WithCancel(context.Background()); cancel() })
	printDelays("Timer", func() { timer.Reset(time.Hour); timer.Stop() })
	printDelays("Sleep", func() { time.Sleep(time.Millisecond) })
}

// crash prints when a program starts under Chaos.
func crash(w *sim.World) {
	var starts []time.Duration
	w.NewHost("server", sim.HostConfig{Program: func(context.Context, *sim.Process) error {
		starts = append(starts, time.Since(w.Date()))
		return nil
	}})
	stop := w.Chaos(sim.Chaos{Every: time.Second, Kinds: sim.ChaosCrash | sim.ChaosKill | sim.ChaosTerminate})
	time.Sleep(6 * time.Second)
	stop()
	time.Sleep(time.Second)
	fmt.Println("result: starts", starts)
}

func TestSchedule(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		w.SetRealism(3)
		preempt()
		crash(w)
	})
}
