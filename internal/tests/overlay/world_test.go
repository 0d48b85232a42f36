//go:build overlay

package overlay

import (
	"maps"
	"math"
	"net"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/sim"
)

func TestMutexIsHeldDuringADial(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		server, client := w.Host("server"), w.Host("client")
		if _, err := server.Net().Listen("tcp", ":80"); err != nil {
			w.T.Fatal(err)
		}
		var mu sync.RWMutex
		together(6, func(i int) {
			lock := []sync.Locker{&mu, mu.RLocker()}[i%2]
			lock.Lock()
			defer lock.Unlock()
			if _, err := client.Net().Dial("tcp", "server:80"); err != nil {
				w.T.Error(err)
			}
		})
	})
}

func TestPackageNetIsRefused(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	addr := ln.Addr().String()
	sim.Test(t, func(w *sim.World) {
		errs := map[string]error{}
		_, errs["Dial"] = net.Dial("tcp", addr)
		_, errs["DialTCP"] = net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr))
		_, errs["Listen"] = net.Listen("tcp", "127.0.0.1:0")
		_, errs["ListenPacket"] = net.ListenPacket("udp", "127.0.0.1:0")
		_, errs["Get"] = (&http.Client{Transport: new(http.Transport)}).Get("http://" + addr)
		for call, err := range errs {
			if err == nil || !strings.Contains(err.Error(), "World.Host(…).Net()") {
				w.T.Errorf("%s: %v", call, err)
			}
		}
	})
	// After the world it works again, and the listener has had no connection before.
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	first, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if first.RemoteAddr().String() != c.LocalAddr().String() {
		t.Errorf("a connection from %v has left the world", first.RemoteAddr())
	}
}

// The sorted iteration over a map of pointers follows the language's rules.
func TestMapOfPointersIsAMap(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		m := map[any]int{}
		for i := range 100 {
			m[new(int)] = i
		}
		reflect.ValueOf(m).SetMapIndex(reflect.ValueOf(new(int)), reflect.ValueOf(100))
		if !reflect.DeepEqual(m, maps.Collect(maps.All(m))) {
			w.T.Error("a copy differs")
		}
		changed, seen := maps.Clone(m), 0
		for key, value := range changed {
			if seen++; seen > 1 && value != -1 {
				w.T.Errorf("the old value %d", value)
			}
			maps.DeleteFunc(changed, func(k any, v int) bool { return k != key && v >= 10 })
			for k := range changed {
				changed[k] = -1
			}
		}
		if seen != len(changed) {
			w.T.Errorf("%d keys were seen, and %d are left", seen, len(changed))
		}
		m[math.NaN()] = 101
		if n := len(maps.Collect(maps.All(m))); n != 102 {
			w.T.Errorf("with NaN: %d keys", n)
		}
	})
}

// TestBusyWait is the child of TestBusyWaitEnds.
func TestBusyWait(t *testing.T) {
	if !isChild {
		return
	}
	sim.Test(t, func(w *sim.World) {
		var done atomic.Bool
		go done.Store(true)
		for !done.Load() {
		}
	})
}

// A goroutine that waits for another one in a loop has the CPU until the watchdog takes it.
func TestBusyWaitEnds(t *testing.T) {
	t.Parallel() // with TestTimeLimit, which takes as long
	if out, err := child(t, "TestBusyWait"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestProgramTakesMoreProcessors(t *testing.T) {
	sim.Test(t, func(w *sim.World) {
		together(20, func(i int) {
			runtime.GOMAXPROCS(1 + i%3)
			time.Sleep(time.Duration(i % 4))
		})
	})
}

// They may get the mutex after their world has ended.
func TestIgnoredGoroutinesWaitForAMutex(t *testing.T) {
	var mu sync.Mutex
	var ended atomic.Int32
	mu.Lock()
	sim.Run(t, 1, func(w *sim.World) {
		w.IgnoreGoroutines("sync.(*Mutex).Lock")
		for range 5 {
			go func() {
				mu.Lock()
				defer mu.Unlock()
				ended.Add(1)
			}()
		}
	})
	mu.Unlock()
	for ended.Load() < 5 {
		time.Sleep(time.Millisecond)
	}
}

// A test's own bubble may share a mutex with parallel tests, such as package log's mutex.
func TestPlainBubbleWaitsForAMutex(t *testing.T) {
	var mu sync.Mutex
	mu.Lock()
	time.AfterFunc(100*time.Millisecond, mu.Unlock)
	synctest.Test(t, func(t *testing.T) {
		timer := time.AfterFunc(time.Hour, func() { t.Error("time has passed during the wait") })
		defer timer.Stop()
		mu.Lock()
		defer mu.Unlock()
	})
}

// TestEndless is the child of TestTimeLimit.
func TestEndless(t *testing.T) {
	if !isChild {
		return
	}
	sim.Test(t, func(w *sim.World) {
		w.Limit(math.MaxInt64)
		a := w.Host("a")
		for {
			a.Net().Dial("tcp", "a:1")
			time.Sleep(time.Second)
		}
	})
}

func TestTimeLimit(t *testing.T) {
	t.Parallel()
	out, _ := child(t, "TestEndless", "-test.timeout=10s", "-sim.dir="+t.TempDir())
	if !strings.Contains(out, "panic: sim: the time limit of go test is nearly over") {
		t.Error(out)
	}
}
