// A test that does not know Ringtail, as it was written for -sim.all of commit 851b4eda. It is never edited, and
// ../existing.decisions names its lines. ../commands.sh runs it.
//
// It uses UDP, so that no result depends on the segments that TCP sends.
package existing

import (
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

func TestSchedule(t *testing.T) {
	fmt.Println("result: date", time.Now().UTC().Format(time.DateTime))
	var (
		mutex sync.Mutex
		count atomic.Int32
		group sync.WaitGroup
	)
	queue := make(chan int, 6)
	printDelays("Mutex", func() { mutex.Lock(); mutex.Unlock() })
	printDelays("send", func() { queue <- 1 })
	printDelays("Int32", func() { count.Add(1) })
	printDelays("WaitGroup", func() { group.Go(func() {}); group.Wait() })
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
