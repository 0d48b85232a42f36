package bubbles

import (
	"fmt"
	"io"
	"net"
	"os/exec"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
)

func TestSearchLostUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		count := 0
		together(3, func(int) {
			mu.Lock()
			old := count
			mu.Unlock()
			mu.Lock() // the cause
			count = old + 1
			mu.Unlock()
		})
		if count != 3 {
			t.Error("an update is lost")
		}
	})
}

func TestSearchDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks [2]sync.RWMutex
		together(2, func(i int) {
			locks[i].Lock()
			defer locks[i].Unlock()
			time.Sleep(time.Second)
			locks[1-i].RLock()
		})
	})
}

// TestSearchLosses prints which datagrams arrive from two hosts without a seed, and from one with a
// seed.
func TestSearchLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		receiver := must(open(t, 1, ringtail.Config{}).Net().ListenPacket("udp", ":9"))
		for i, seed := range []uint64{0, 0, 7} {
			sender := open(t, i+2, ringtail.Config{Faults: "off", Seed: seed})
			conn := must(sender.Net().Dial("udp", "10.0.0.1:9"))
			conn.Write([]byte{0}) // resolves the address
			synctest.Wait()
			sender.SetFaults("drop=50%")
			for n := range byte(64) {
				conn.Write([]byte{n})
			}
			var arrived uint64
			receiver.SetReadDeadline(time.Now().Add(time.Second))
			for p := make([]byte, 1); ; arrived |= 1 << p[0] {
				if _, _, err := receiver.ReadFrom(p); err != nil {
					break
				}
			}
			fmt.Printf("result: seed%d %x\n", seed, arrived)
		}
	})
}

// A preemption takes no time, and the bubble may use what the test has made before it.
func TestSearchKeepsGoRules(t *testing.T) {
	requests, responses := make(chan int), make(chan int)
	go func() { responses <- <-requests }()
	time.Sleep(time.Second)
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var mu sync.Mutex
		together(10, func(int) {
			mu.Lock()
			defer mu.Unlock()
			time.Sleep(time.Second)
		})
		requests <- 1
		<-responses
		if took := time.Since(start); took != 10*time.Second {
			t.Error("it took", took)
		}
	})
	time.Sleep(time.Second)
}

func TestSearchOpensSocket(t *testing.T) {
	synctest.Test(t, func(*testing.T) { must(net.Listen("tcp", "127.0.0.1:0")).Close() })
}

func TestSearchStartsProgram(t *testing.T) {
	synctest.Test(t, func(*testing.T) { exec.Command("true").Run() })
}

func TestSearchUsesOuterSocket(t *testing.T) {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	go serveEcho(ln)
	conn := must(net.Dial("tcp", ln.Addr().String()))
	defer conn.Close()
	synctest.Test(t, func(*testing.T) {
		must(conn.Write([]byte{1}))
		must(io.ReadFull(conn, make([]byte, 1)))
	})
}

// The simulator finds out only after many seconds that these two tests stand still.

func TestStallAtOuterMutex(t *testing.T) {
	var mu sync.Mutex
	mu.Lock()
	time.AfterFunc(10*time.Millisecond, mu.Unlock)
	synctest.Test(t, func(*testing.T) { together(2, func(int) { mu.Lock(); defer mu.Unlock() }) })
}

func TestStallInPolling(t *testing.T) {
	done := make(chan bool, 1)
	time.AfterFunc(10*time.Millisecond, func() { done <- true })
	synctest.Test(t, func(*testing.T) {
		for len(done) == 0 {
			time.Sleep(time.Second)
		}
	})
}
