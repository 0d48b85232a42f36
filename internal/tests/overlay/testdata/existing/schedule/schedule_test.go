// Package schedule has bugs that need a rare schedule, and correct tests that look like them.
package schedule

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

type account struct {
	sync.Mutex
	owner string
}

func transfer(from, to *account) {
	from.Lock()
	defer from.Unlock()
	to.Lock()
	defer to.Unlock()
}

func TestLockOrder(t *testing.T) {
	a, b := &account{owner: "a"}, &account{owner: "b"}
	go transfer(a, b)
	go transfer(b, a)
}

func TestLateAnswer(t *testing.T) { answerLate() }

func TestForgottenDone(t *testing.T) {
	open := new(sync.WaitGroup)
	open.Add(1)
	go func() { open.Wait() }()
}

func TestIdleWorker(t *testing.T) {
	jobs := make(chan int)
	go func() {
		for range jobs {
		}
	}()
	go func() {
		for range time.Tick(time.Second) {
		}
	}()
	jobs <- 1
}

func TestLatePanic(t *testing.T) { time.AfterFunc(100*time.Millisecond, func() { panic("too late") }) }

func TestLateAdd(t *testing.T) {
	var open sync.WaitGroup
	jobs := make(chan int, 1)
	go func() {
		<-jobs
		open.Done()
	}()
	jobs <- 1
	open.Add(1)
	open.Wait()
}

func TestLostSignal(t *testing.T) {
	var ready int32
	c := sync.NewCond(new(sync.Mutex))
	go func() {
		atomic.StoreInt32(&ready, 1)
		c.Signal()
	}()
	c.L.Lock()
	for atomic.LoadInt32(&ready) == 0 {
		c.Wait()
	}
	c.L.Unlock()
}

func TestLateCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		close(ended)
		cancel()
	}()
	<-ended
	select {
	case <-ctx.Done():
	case <-time.After(time.Nanosecond):
		t.Error("the job has ended, and its context lives")
	}
}

func TestSleepsForWork(t *testing.T) {
	t.Run("worker", func(t *testing.T) {
		var done atomic.Bool
		go func() {
			time.Sleep(time.Millisecond)
			done.Store(true)
		}()
		time.Sleep(50 * time.Millisecond)
		if !done.Load() {
			t.Error("the work is not done")
		}
	})
}

var letters = map[string]bool{"a": true, "b": true, "c": true, "d": true, "e": true, "f": true, "g": true, "h": true}

func keys() (all string) {
	for letter := range letters {
		all += letter
	}
	return all
}

var keysAtInit = keys()

func TestTwoWalks(t *testing.T) {
	if keys() != keys() {
		t.Error("the order differs")
	}
}

func TestWalkAtInit(t *testing.T) {
	if keysAtInit != "abcdefgh" {
		t.Error("the order differs")
	}
}

var started = time.Now()

func TestSecondHalfOfASecond(t *testing.T) {
	if now := time.Now(); now.Nanosecond() > 5e8 {
		t.Errorf("it is %s, and init saw %d", now.UTC().Format(time.RFC3339Nano), started.Unix())
	}
}

func TestHedge(t *testing.T) { hedge() }

func TestCallSendsItself(t *testing.T) { sendCall() }

// The deferred calls of a loop are in the heap, and refer to the mutex.
func TestLocksInALoop(t *testing.T) {
	type account struct {
		sync.Mutex
		owner string
	}
	same := new(account)
	go func() {
		for _, a := range []*account{same, same} {
			a.Lock()
			defer a.Unlock()
		}
	}()
}
