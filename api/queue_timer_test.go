package api_test

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The conformance test of transports has the cases that need a connection.

// eachClock runs a test on a transport that has a clock, and on one that has none.
func eachClock(t *testing.T, test func(*testing.T, func() *api.LibOS)) {
	t.Run("stub", func(t *testing.T) {
		test(t, func() *api.LibOS { return api.New(&stub{}, api.Config{}) })
	})
	t.Run("stack", func(t *testing.T) {
		test(t, func() *api.LibOS { return api.New(hostsOnWire(t, []string{"10.0.0.1/24"})[0], api.Config{}) })
	})
}

func TestTimersInBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := api.New(&stub{}, api.Config{})
		defer l.Exit()
		begin := time.Now()
		never := must1(l.Timer(0, math.MaxInt64))
		delays := map[api.Token]time.Duration{}
		for i, n := range rand.Perm(300) {
			d := time.Duration(n/2+1) * time.Microsecond
			id := must1(l.Timer(0, d))
			if i%3 == 0 {
				must(l.Drop(id))
			} else {
				delays[id] = d
			}
		}
		var out [1]api.Completion
		for range len(delays) {
			must1(l.WaitNext(ctx, out[:]))
			if got, want := time.Since(begin), delays[out[0].Token]; got != want || out[0].Err != nil {
				t.Fatalf("a timer of %v has completed after %v with %v", want, got, out[0].Err)
			}
		}
		must(l.Drop(never))
	})
}

func TestTimersAllocateNothing(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector allocates")
	}
	eachClock(t, func(t *testing.T, open func() *api.LibOS) {
		l := open()
		defer l.Exit()
		qd := must1(l.Socket(api.UDP))
		allocs := testing.AllocsPerRun(100, func() {
			canceled := must1(l.Timer(qd, time.Hour))
			must1(l.Wait(ctx, must1(l.Timer(qd, 20*time.Microsecond))))
			must(l.Cancel(canceled))
			must1(l.Wait(ctx, canceled))
		})
		if allocs != 0 {
			t.Errorf("%v allocations", allocs)
		}
	})
}

// No goroutine's timer is lost while another goroutine sets the alarm.
func TestConcurrentTimers(t *testing.T) {
	eachClock(t, func(t *testing.T, open func() *api.LibOS) {
		root := open()
		defer root.Exit()
		var all sync.WaitGroup
		for _, l := range append(root.PerCore(), root, root, root) {
			all.Go(func() {
				for range 100 {
					must(wait(t, l, must1(l.Timer(0, rand.N(200*time.Microsecond)))).Err)
				}
			})
		}
		all.Wait()
	})
}

func TestTimerEndsWithTransport(t *testing.T) {
	host := hostsOnWire(t, []string{"10.0.0.1/24"})[0]
	l := api.New(host, api.Config{})
	defer l.Exit()
	before := must1(l.Timer(0, time.Hour))
	must(host.Close())
	rig{TB: t}.fails("a pending timer", wait(t, l, before).Err, syscall.ECANCELED)
	rig{TB: t}.fails("a later timer", wait(t, l, must1(l.Timer(0, time.Hour))).Err, syscall.ECANCELED)
}

// A loop around Poll leaves no CPU for the goroutines that it waits for.
func TestPollOnOneCPU(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	eachClock(t, func(t *testing.T, open func() *api.LibOS) {
		l := open()
		defer l.Exit()
		var out [1]api.Completion
		must1(l.Timer(0, 100*time.Microsecond))
		for l.Poll(out[:]) == 0 {
		}
		go l.Timer(0, 0)
		for l.Poll(out[:]) == 0 {
		}
	})
}

func TestGracefulCloseEndsEarly(t *testing.T) {
	for name, end := range map[string]func(*api.LibOS, api.Token) error{
		"Cancel": (*api.LibOS).Cancel,
		"Exit":   func(l *api.LibOS, _ api.Token) error { return l.Exit() },
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, func(t *testing.T, r rig) {
				r.server = r.server.NewLibOS()
				defer r.server.Exit()
				qd, _ := r.pair()
				push := must1(r.server.Push(qd, api.SGAOf(make([]byte, 16<<20))))
				closing := must1(r.server.GracefulClose(qd, time.Hour))
				must(end(r.server, closing))
				r.fails("the close", wait(t, r.server, closing).Err, syscall.ECANCELED)
				r.fails("the push", wait(t, r.server, push).Err, syscall.ECANCELED)
			})
		})
	}
}

// A graceful close reads while its push is pending. It must not add a second read when the push
// completes, which would double the host's count of waiting operations.
func TestGracefulCloseHasOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts := hostsOnWire(t, []string{"10.0.0.1/24"}, []string{"10.0.0.2/24"})
		r := rig{t, api.New(hosts[0], api.Config{}), api.New(hosts[1], api.Config{}), netip.MustParseAddr("10.0.0.1")}
		defer r.server.Exit()
		defer r.client.Exit()
		qd, client := r.pair()
		must1(r.server.Push(qd, api.SGAOf(make([]byte, 16<<20))))
		closing := must1(r.server.GracefulClose(qd, time.Hour))
		for isEOF := false; !isEOF; {
			c := wait(t, r.client, must1(r.client.Pop(client)))
			must(c.Err)
			c.SGA.Free()
			isEOF = c.EOF
		}
		synctest.Wait()
		if n := hosts[0].Stats().Waiting; n != 1 {
			t.Errorf("%d ops wait for the client's EOF", n)
		}
		must(r.client.Close(client))
		must(wait(t, r.server, closing).Err)
	})
}

// A program that has chosen a reset does not wait for the push.
func TestCloseInBatchKeepsLinger(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		qd, _ := r.pair()
		must(r.server.SetOption(qd, api.Linger(0)))
		subs := []api.Submission{{Op: api.OpPush, QD: qd, SGA: api.SGAOf(make([]byte, 16<<20))}, {Op: api.OpClose, QD: qd}}
		must1(r.server.Submit(subs))
		must(wait(t, r.server, subs[1].Token).Err)
		r.fails("the push", wait(t, r.server, subs[0].Token).Err, syscall.ECANCELED)
	})
}

func TestSubmitAllWithoutCompletions(t *testing.T) {
	l := api.New(&stub{}, api.Config{MaxOps: 1})
	qd := must1(l.Socket(api.TCP))
	subs := []api.Submission{{Op: api.OpPop, QD: badQD}, {Op: api.OpPop, QD: qd, Token: 7}, {Op: api.OpClose, QD: qd}}
	err := l.SubmitAll(subs)
	if !errors.Is(err, syscall.ENOBUFS) || subs[0].Token == 0 || subs[1].Token != 0 || subs[2].Token == 0 {
		t.Errorf("at MaxOps: %v, %+v", err, subs)
	}
	must(l.Exit())
	drain(l)
	if err := l.SubmitAll(subs); !errors.Is(err, net.ErrClosed) || l.Stats().Unclaimed != 0 {
		t.Errorf("after Exit: %v, %+v", err, l.Stats())
	}
}

// The time of an iteration, minus 100 µs, is how late the wait ends.
func BenchmarkWait100us(b *testing.B) {
	const delay = 100 * time.Microsecond
	for _, k := range []kind{{name: "kernel", make: onKernel}, {name: "stack", make: netstack}} {
		t, other, _ := k.make(b)
		must(other.Close())
		l := api.New(t, api.Config{})
		var out [1]api.Completion
		b.Run(k.name+"/timer", func(b *testing.B) {
			for b.Loop() {
				must1(l.Timer(0, delay))
				must1(l.WaitNext(ctx, out[:]))
			}
		})
		b.Run(k.name+"/context", func(b *testing.B) {
			for b.Loop() {
				limited, cancel := context.WithTimeout(ctx, delay)
				l.WaitNext(limited, out[:])
				cancel()
			}
		})
		must(l.Exit())
	}
}
