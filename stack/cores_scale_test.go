package stack

import (
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
)

// A wideDevice has more queues than a wire: each is the only one of a wire of its own.
type wideDevice struct {
	hal.Device
	wires []*world
}

func (d wideDevice) Info() hal.Info {
	i := d.Device.Info()
	i.Queues = len(d.wires)
	return i
}

func (d wideDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) { return d.wires[i].dev.Queue(0) }

// First each core in turn carries a connection while all that it shares with the others is locked or gone. A core that
// used any of it would hang or panic. Then all run at once, and the mutex profile shows any other lock that they share.
func TestCoresShareNothingForASegment(t *testing.T) {
	for _, n := range []int{2, 8, 32} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			h, peers := connectEachCore(t, n)
			before := h.Stats().Cores
			const alone = 50
			for k, core := range h.all {
				done, restore := make(chan struct{}), isolate(core)
				go func() {
					defer close(done)
					peers[k].echoOn(core, alone)
				}()
				select {
				case <-done:
				case <-time.After(patience):
					t.Errorf("core %d waits for what it shares with the others", k)
				}
				restore()
				<-done
			}

			together := testenv.Size(4000, 16000, 400000) / n
			defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(1))
			waitsBefore := lockWaits()
			var all sync.WaitGroup
			for k, core := range h.all {
				all.Go(func() { peers[k].echoOn(core, together) })
			}
			all.Wait()
			for at, waits := range lockWaits() {
				if waits > waitsBefore[at] {
					t.Errorf("cores have waited %d times for a lock of %s", waits-waitsBefore[at], at)
				}
			}

			rounds := alone + together
			for k, after := range h.Stats().Cores {
				if after.Passed != before[k].Passed || after.SegmentsIn < before[k].SegmentsIn+uint64(rounds) || int(peers[k].sent()) != 5*rounds {
					t.Errorf("core %d has sent %d bytes: %+v, before %+v", k, peers[k].sent(), after, before[k])
				}
			}
		})
	}
}

// connectEachCore returns a host with n cores, and for each a connected peer in a world of its own.
func connectEachCore(t *testing.T, n int) (*Host, []testPeer) {
	var wires []*world
	for range n {
		wires = append(wires, newWorld(t, 1))
	}
	w := *wires[0]
	w.dev = wideDevice{w.dev, wires}
	first, peers := w.newPeer(Config{Cores: n}, "IPv4"), make([]testPeer, n)
	first.listen()
	for k, own := range wires {
		first.nextPort()
		frames := *first.frames
		frames.Rand = own.rng
		peers[k] = *first
		peers[k].world, peers[k].frames = own, &frames
		own.h, own.stations = w.h, []func([]byte){peers[k].receive}
		if peers[k].connect(); peers[k].s.Core() != k {
			t.Fatalf("the connection of queue %d is on core %d", k, peers[k].s.Core())
		}
	}
	return w.h, peers
}

// echoOn makes the host echo messages of the peer. It runs the turns of one core only.
func (c *testPeer) echoOn(core *engine, rounds int) {
	for range rounds {
		c.sendSegment(ack, []byte("hello"))
		read := submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{make([]byte, 5)}})
		written := write(c.h, c.s, []byte("hello"))
		for core.loop.Turn(); c.deliver(); {
			core.loop.Turn()
		}
		<-read.done
		<-written.done
	}
}

// lockWaits returns how often a goroutine has waited for a mutex that a host held in echoOn, by the stack that
// unlocked it. The locks of the runtime and of sync.Pool are left out. So is the count of memory, which is rare.
func lockWaits() map[string]int64 {
	n, _ := runtime.MutexProfile(nil)
	records := make([]runtime.BlockProfileRecord, n+100)
	n, _ = runtime.MutexProfile(records)
	waits := map[string]int64{}
	for _, r := range records[:n] {
		at := ""
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var f runtime.Frame
			f, more = frames.Next()
			at += path.Base(f.Function) + " < "
		}
		if strings.HasPrefix(at, "sync.") && strings.Contains(at, "(*Host)") && strings.Contains(at, "echoOn") &&
			!strings.Contains(at, "sync.(*Pool)") && !strings.Contains(at, "(*Accounts)") {
			waits[at] += r.Count
		}
	}
	return waits
}

// isolate takes the locks that a core shares with the others, and theirs. The core loses the search and the port manager,
// whose lock is private to gVisor.
func isolate(e *engine) (restore func()) {
	lock := private[sync.Mutex]
	locks := []*sync.Mutex{lock(e.peers.counts, "mu"), lock(e.memory, "ledger.mu"), lock(e.ports, "mu"), lock(e.ports, "tuples.mu"), lock(e.all[0].links[0].dev, "mu")}
	for _, c := range e.all {
		if locks = append(locks, &c.sockets.accepting, lock(c.steer, "inbox.mu")); c != e {
			locks = append(locks, lock(&c.loop, "mu"), lock(&c.loop, "mailbox.mu"), &c.ready.mu)
		}
	}
	for _, l := range locks {
		l.Lock()
	}
	ports, keeps := e.st.PortManager, e.ip.Keeps
	e.st.PortManager, e.ip.Keeps = nil, func(iplayer.Arrival) bool { panic("a segment has missed its flow") }
	return func() {
		for _, l := range locks {
			l.Unlock()
		}
		e.st.PortManager, e.ip.Keeps = ports, keeps
	}
}

func TestCoresSpreadConnections(t *testing.T) {
	n := testenv.Size(1000, 1000, 10000)
	for _, l := range layouts[:2] {
		t.Run(l.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, peer := l.pair(t, Config{Limits: Limits{ConnsPerPeer: n}})
				_, in := connectMany(t, peer, h, listen(t, h, api.TCP, "[::]:80"), "10.0.0.1:80", n)
				counts := countByCore(in)
				share := 100 * float64(slices.Max(counts)) / float64(n)
				if t.Logf("%d connections: %v, the largest share is %.1f %%", n, counts, share); share > 35 {
					t.Error("that is more than 35 %")
				}
			})
		})
	}
}

func TestIdleCoresAreSmall(t *testing.T) {
	inUse := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc + m.StackInuse)
	}
	size := func(cores int) int64 {
		before := inUse()
		dev, far, err := loopback.Pair(loopback.Config{Queues: cores})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { far.Close() })
		ready(t, host(t, Config{Cores: cores, NoAddressCheck: true}, "idle", dev, "10.0.0.1/24", "fd00::1/64"))
		return inUse() - before
	}
	one := size(1)
	each := (size(testCores) - one) / (testCores - 1)
	if t.Logf("an idle host has %d kB, and %d kB for each further core", one/1000, each/1000); each > 10e6 {
		t.Error("that is more than 10 MB")
	}
}
