package bubbles

import (
	"bytes"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestVerdictBlocksInBubble(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var group sync.WaitGroup
		group.Go(func() { select {} })
		group.Wait() // the blocked test
	})
}

func TestVerdictLeavesSender(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		go func() {
			make(chan bool) <- true // the blocked sender
		}()
	})
}

// jobs has the work for a goroutine outside of the world.
var jobs = make(chan func(), 1)

func init() {
	go func() {
		for job := range jobs {
			job()
		}
	}()
}

// afterTimeout lets the worker call pause until the simulator waits for it, and then respond.
func afterTimeout(pause, respond func()) {
	jobs <- func() {
		dump := make([]byte, 1<<20)
		for !bytes.Contains(dump, []byte("SleepOnMachine")) {
			pause()
			runtime.Stack(dump, true)
		}
		respond()
	}
}

func nap() { time.Sleep(time.Millisecond) }

func TestVerdictWorkerComputes(*testing.T) {
	done := make(chan bool)
	afterTimeout(runtime.Gosched, func() { close(done) })
	<-done
}

func TestVerdictWorkerSleeps(*testing.T) {
	done := make(chan bool)
	afterTimeout(nap, func() { close(done) })
	<-done
}

func TestVerdictWorkerUnlocks(*testing.T) {
	var mu sync.Mutex
	mu.Lock()
	afterTimeout(nap, mu.Unlock)
	mu.Lock()
}

func TestVerdictWorkerIsSilent(*testing.T) {
	afterTimeout(nap, func() {})
	select {} // the hang beside an idle worker
}

func TestVerdictWorkerHangs(*testing.T) {
	jobs <- func() { select {} }
	select {} // the hang beside a busy worker
}
