// Tests that do not know Ringtail, as they were written for -sim.all of commit ed429cec. They are never edited, and
// ../existing.decisions names the lines of this file. ../commands.sh runs them.
package existing

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// printDelays calls f several times, and prints how long each call took. Each reading of the clock adds 100 ns.
func printDelays(name string, f func()) {
	var delays []time.Duration
	for range 6 {
		start := time.Now()
		f()
		delays = append(delays, time.Since(start))
	}
	fmt.Println("result:", name, delays)
}

var initialized = time.Now()

// TestSchedule uses UDP, so that no result depends on the segments that TCP sends.
func TestSchedule(t *testing.T) {
	fmt.Println("result: date", time.Now().UTC().Format(time.DateTime), "and in init", initialized.UTC().Format(time.DateOnly))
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

	own := netip.MustParseAddrPort("127.0.0.1:7")
	c, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(own))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	printDelays("WriteToUDPAddrPort", func() {
		if _, err := c.WriteToUDPAddrPort([]byte("hello"), own); err != nil {
			t.Fatal(err)
		}
	})
}
