package kernel

import (
	"net"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// On one CPU, a busy goroutine runs once for each yield of the poller.
func TestPollerDoesNotWaitForABusyGoroutineAfterEachBatch(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const batches = 50
	sockets := New().(*transport)
	lib := api.New(sockets, api.Config{})
	defer lib.Exit()
	var pops []api.Token
	var addrs []netip.AddrPort
	for range batches * maxEvents {
		qd := must1(lib.Socket(api.UDP))
		must(lib.Bind(qd, netip.MustParseAddrPort("127.0.0.1:0")))
		addrs = append(addrs, must1(lib.LocalAddr(qd)))
		pops = append(pops, must1(lib.Pop(qd)))
	}
	sender := must1(net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer sender.Close()
	sockets.mu.Lock() // so that all events are pending together
	for _, addr := range addrs {
		must1(sender.WriteToUDPAddrPort([]byte("x"), addr))
	}
	sockets.mu.Unlock()

	var served atomic.Bool
	var busy sync.WaitGroup
	rounds := 0
	busy.Go(func() {
		for ; !served.Load(); rounds++ {
			for begin := time.Now(); time.Since(begin) < 10*time.Millisecond; {
			}
			runtime.Gosched()
		}
	})
	for _, pop := range pops {
		must(must1(lib.Wait(t.Context(), pop)).Err)
	}
	served.Store(true)
	busy.Wait()
	if rounds > batches/2 {
		t.Errorf("the busy goroutine ran %d times during %d batches of events", rounds, batches)
	}
}
