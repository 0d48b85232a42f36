//go:build unix

package sched

import (
	"errors"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestPipeIsOpenWhileThereArePollers(t *testing.T) {
	for range 2 {
		var first, second Poller
		begin(t, &first)
		pipe := []*os.File{netpoll.r, netpoll.w}
		expect := func(when string, want error) {
			for _, f := range pipe {
				if _, err := f.Stat(); !errors.Is(err, want) {
					t.Errorf("%s, the pipe has the error %v, want %v", when, err, want)
				}
			}
		}
		begin(t, &first)
		begin(t, &second)
		first.End()
		expect("with one poller left", nil)
		second.End()
		expect("after the last End", os.ErrClosed)
	}
}

func TestBeginFailsWithoutDescriptors(t *testing.T) {
	begin(t, new(Poller)).End() // the runtime needs descriptors for its own poller
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	var p Poller
	defer p.End()
	if err := p.Begin(); !errors.Is(err, syscall.EMFILE) || pollers.Load() != 0 {
		t.Errorf("Begin has returned %v, and there are %d pollers", err, pollers.Load())
	}
}

// yieldUntil lets p yield until cond holds. A wait whose deadline passes early does not count.
func yieldUntil(t *testing.T, p *Poller, what string, cond func() bool) {
	testenv.WaitUntil(t, what, func() bool {
		for range yieldsPerNetpoll {
			p.Yield()
		}
		return cond()
	})
}

// Only the runtime's check of its descriptors makes conn.Read call its function a second time.
func TestYieldMakesTheRuntimeCheckItsDescriptors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	p := begin(t, new(Poller))
	checks := 0
	netpoll.signal = func(fd uintptr) bool {
		if netpoll.unread > 0 {
			checks++
		}
		return netpoll.fill(fd)
	}
	yieldUntil(t, p, "the runtime finds the pipe readable", func() bool { return checks >= 3 })

	netpoll.r.SetReadDeadline(time.Time{})
	netpoll.w.WriteString("x")
	left := make([]byte, 8)
	if n, err := netpoll.r.Read(left); n != 1 {
		t.Errorf("the pipe holds %q, and has the error %v", left[:n], err)
	}
}

// Beside a second poller on its P, a wait would otherwise last until the runtime's monitor ends it.
func TestNetpollHasADeadline(t *testing.T) {
	begin(t, new(Poller))
	netpoll.signal = func(uintptr) bool { return false } // the pipe never becomes readable
	rescue := time.AfterFunc(testenv.Patience, func() { netpoll.r.Close() })
	tryNetpoll()
	if !rescue.Stop() {
		t.Error("the wait does not end")
	}
}

func TestEndDuringYield(t *testing.T) {
	for range 50 {
		p := begin(t, new(Poller))
		p.ForOthers = true
		var ended sync.WaitGroup
		ended.Go(p.End)
		for range 2 * yieldsPerNetpoll {
			p.Yield()
		}
		ended.Wait()

		begin(t, p)
		var once sync.Once
		netpoll.signal = func(fd uintptr) bool {
			once.Do(func() { ended.Go(p.End) }) // while Yield uses the pipe
			return netpoll.fill(fd)
		}
		yieldUntil(t, p, "the poller ends", func() bool { return !p.counted.Load() })
		ended.Wait()
		if netpoll.conn != nil {
			t.Fatal("the pipe is still open")
		}
	}
}
