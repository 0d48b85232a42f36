package stack

import (
	"fmt"
	"net/netip"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	gvsync "gvisor.dev/gvisor/pkg/sync"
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
			accepting := countAccepting(h)
			for k, core := range h.all {
				runIsolated(t, core, func() { peers[k].echoOn(core, alone) })
			}

			together := testenv.Size(4000, testenv.FullSize(4000, 16000), 400000) / n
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

			if n := accepting.Load(); n > 0 {
				t.Errorf("the lock of shared listeners was taken %d times", n)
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

// A connection takes no shared lock from its SYN to the end of its TIME-WAIT, except that an accept that
// has to wait takes the lock of its listener twice. All other shared locks are held meanwhile.
func TestCoresShareNothingForAConnection(t *testing.T) {
	const cores = 32
	h, peers := connectEachCore(t, cores)
	accepting := countAccepting(h)
	for k, core := range h.all {
		c := &peers[k]
		c.endOn(core) // the peer's account of memory goes with its last connection
		for _, acceptWaits := range []bool{false, true} {
			accepting.Store(0)
			var waiting flight
			if acceptWaits {
				waiting = submit(h, api.Request{Kind: api.KindAccept, Sock: c.listener})
			}
			c.peerAddr = netip.AddrPortFrom(c.peerAddr.Addr(), c.peerAddr.Port()+cores)
			runIsolated(t, core, func() {
				c.sayOn(core, syn)
				c.sayOn(core, ack)
				if acceptWaits {
					c.s = (<-waiting.done).NewSock.(*socket)
				} else {
					conn, _, _ := c.listener.(*socket).Accept()
					c.s = conn.(*socket)
				}
				if !c.s.SetOption(api.NoDelay(true)) || !c.s.SetOption(api.KeepAlive{On: true}) {
					t.Error("an option needs an op")
				}
				c.echoOn(core, 1)
				c.endOn(core)
			})
			if n, want := accepting.Load(), map[bool]int64{true: 2}[acceptWaits]; n != want {
				t.Errorf("core %d has taken %d shared locks, not %d", k, n, want)
			}
		}
	}
	if s := h.Stats(); s.TimeWaits != 3*cores || s.PeerConns != 0 {
		t.Errorf("%d connections are in TIME-WAIT, and %d are open", s.TimeWaits, s.PeerConns)
	}
}

// A SYN that ends TIME-WAIT takes no shared lock either, and still gets a higher sequence number.
func TestCoresShareNothingToReopen(t *testing.T) {
	h, peers := connectEachCore(t, 2)
	for k, core := range h.all {
		c := &peers[k]
		c.endOn(core)
		before := c.ack
		c.seq += 1000
		runIsolated(t, core, func() { c.sayOn(core, syn) })
		if c.last().flags != syn|ack || int32(c.ack-before) <= 0 {
			t.Errorf("core %d answers with %+v and sequence number %d, after %d", k, c.last(), c.ack, before)
		}
	}
}

// A dial takes only the lock of a few ports, from its SYN to the end of its TIME-WAIT.
func TestCoresShareNothingForADial(t *testing.T) {
	h, peers := connectEachCore(t, 4)
	for k, core := range h.all {
		c := &peers[k]
		c.peerAddr = netip.AddrPortFrom(c.peerAddr.Addr(), c.peerAddr.Port()+4)
		c.s = socketOn(t, core, api.TCP).(*socket)
		runIsolated(t, core, func() {
			connect := submit(h, api.Request{Kind: api.KindConnect, Sock: c.s, Addr: c.peerAddr})
			c.deliver()
			c.sayOn(core, syn|ack)
			if r := <-connect.done; r.Err != nil {
				t.Error(r.Err)
			}
			c.echoOn(core, 1)
			c.endOn(core)
		})
	}
	if n := h.Stats().TimeWaits; n != 4 {
		t.Errorf("%d connections are in TIME-WAIT", n)
	}
}

// An accept skips a core that is in a turn, and an option does not wait for the turn of its own core.
func TestAcceptAndOptionsDoNotWaitForABusyCore(t *testing.T) {
	h, peers := connectEachCore(t, 3)
	for k, core := range h.all {
		c := &peers[k]
		c.peerAddr = netip.AddrPortFrom(c.peerAddr.Addr(), c.peerAddr.Port()+3)
		c.sayOn(core, syn)
		c.sayOn(core, ack)
	}
	h.all[0].loop.Lock()
	h.all[1].loop.Lock()
	conn, _, peer := peers[0].listener.(*socket).Accept()
	want := api.KeepAlive{On: true, Idle: time.Minute, Interval: time.Second, Count: 3}
	isSet := peers[1].s.SetOption(want)
	h.all[1].loop.Unlock()
	h.all[0].loop.Unlock()
	if conn == nil || peer != peers[2].peerAddr {
		t.Errorf("accepted %v, not the connection of the free core", peer)
	}
	if got, _ := peers[1].s.flow.Option(want); !isSet || got != want {
		t.Errorf("SetOption returned %v, and the option is %+v", isSet, got)
	}
}

// sayOn sends a segment without payload, and runs the turns of one core only.
func (c *testPeer) sayOn(core *engine, flags byte) {
	c.sendSegment(flags, nil)
	for core.loop.Turn(); c.deliver(); {
		core.loop.Turn()
	}
}

// endOn closes the connection, first at the host. It runs the turns of one core only.
func (c *testPeer) endOn(core *engine) {
	<-submit(c.h, api.Request{Kind: api.KindClose, Sock: c.s}).done
	c.sayOn(core, ack)
	c.ack++ // for the host's FIN
	c.sayOn(core, fin|ack)
}

// runIsolated calls f while a core is isolated.
func runIsolated(t *testing.T, core *engine, f func()) {
	done, restore := make(chan struct{}), isolate(t, core)
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(testenv.Patience):
		defer t.Fatalf("core %d waits for what it shares with the others", core.index)
	}
	restore()
	<-done
}

// countAccepting counts from now on how often a lock of shared listeners is taken.
func countAccepting(h *Host) *atomic.Int64 {
	count := new(atomic.Int64)
	for _, e := range h.all {
		e.sockets.accepting = countedLock{e.sockets.accepting, count}
	}
	return count
}

type countedLock struct {
	sync.Locker
	count *atomic.Int64
}

func (l countedLock) Lock() {
	l.count.Add(1)
	l.Locker.Lock()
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

// echoOn makes the host echo messages of the peer, and then cancel a read, as net/http does. It runs the
// turns of one core only.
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
		next := submit(c.h, api.Request{Kind: api.KindRead, Sock: c.s, Bufs: [][]byte{make([]byte, 5)}})
		c.h.Cancel(next.ticket, os.ErrDeadlineExceeded)
		<-next.done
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

// isolate takes the locks that a core shares with the others, and theirs. The core also loses the search for sockets.
// Only the lock of shared listeners stays free: see countAccepting.
func isolate(t *testing.T, e *engine) (restore func()) {
	lock := private[sync.Mutex]
	locks := []*sync.Mutex{lock(e.memory, "ledger.mu"), lock(e.ports, "mu"), lock(&e.flows, "numbers.reopened.mu"), lock(e.all[0].links[0].dev, "mu")}
	posted := map[*engine]int{} // the tasks of the other cores, which cannot take any meanwhile
	for _, c := range e.all {
		locks = append(locks, lock(c.steer, "inbox.mu"))
		if c != e {
			c.loop.Lock()
			posted[c] = c.loop.Posted()
			locks = append(locks, &c.ready.mu, lock(c.clock, "mu"), lock(c.peers.counts, "mu"))
		}
	}
	for _, l := range locks {
		l.Lock()
	}
	ports, portRange := private[gvsync.RWMutex](e.st.PortManager, "mu"), private[gvsync.RWMutex](e.st.PortManager, "ephemeralMu")
	ports.Lock()
	portRange.Lock()
	keeps := e.ip.Keeps
	e.ip.Keeps = func(iplayer.Arrival) bool { panic("a segment has missed its flow") }
	return func() {
		ports.Unlock()
		portRange.Unlock()
		for _, l := range locks {
			l.Unlock()
		}
		e.ip.Keeps = keeps
		for c, before := range posted {
			if c.loop.Posted() != before {
				t.Errorf("core %d has posted a task to core %d", e.index, c.index)
			}
			c.loop.Unlock()
		}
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
