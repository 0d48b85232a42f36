package stack

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// A world is a host in virtual time, on a cable to other hosts, which the test implements.
// Time passes and frames are delivered only in its methods, and the same seed gives the
// same frames.
type world struct {
	t       *testing.T
	now     time.Time
	tick    time.Duration // passes with each reading of the clock, as on a real clock
	onClock func()        // if not nil, it is called at each reading
	h       *Host
	dev     hal.Device // the host's end
	far     hal.Device
	rx      hal.RxQueue
	tx      hal.TxQueue
	loss    float64 // of frames, in each direction
	rng     *rand.Rand
	// stations get every frame that the host has sent, except the lost ones.
	stations []func(p []byte)
}

func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	return newWorldOn(t, seed, loopback.Config{NoGSO: true})
}

func newWorldOn(t *testing.T, seed uint64, wire loopback.Config) *world {
	t.Helper()
	dev, far, err := loopback.Pair(wire)
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, now: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC), dev: dev, far: far, rng: rand.New(rand.NewPCG(seed, 7))}
	if w.rx, w.tx, err = far.Queue(0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close() })
	return w
}

// open makes the host. Its first interface is i, followed by those of cfg.
func (w *world) open(cfg Config, i Interface) *Host {
	w.t.Helper()
	if i.Device == nil {
		i.Device = w.dev
	}
	i.Name = "eth0"
	cfg.Interfaces = append([]Interface{i}, cfg.Interfaces...)
	cfg.Sim = &Sim{Now: w.readClock, Seed: w.rng.Uint64()}
	h, err := New(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { h.Close() })
	w.h = h
	return h
}

// readClock is the host's clock. Without a tick it writes nothing, so several goroutines may call the host.
func (w *world) readClock() time.Time {
	if w.onClock != nil {
		w.onClock()
	}
	if w.tick != 0 {
		w.now = w.now.Add(w.tick)
	}
	return w.now
}

// settle runs turns and delivers frames until there is no work left at the present time.
func (w *world) settle() {
	w.t.Helper()
	for range 1000 {
		for _, c := range w.h.all {
			c.loop.Turn()
		}
		if !w.deliver() && !slices.ContainsFunc(w.h.all, func(e *engine) bool { return e.loop.NeedsTurn() }) {
			return
		}
	}
	w.t.Fatal("the world does not come to rest")
}

// deliver passes the frames that the host has sent to the stations.
func (w *world) deliver() (some bool) {
	fs := make([]hal.Frame, max(16, w.far.Info().MaxChain))
	n, err := w.rx.Rx(fs)
	if err != nil {
		w.t.Fatal(err)
	}
	for i := range fs[:n] {
		if w.rng.Float64() < w.loss {
			continue
		}
		p := append([]byte(nil), fs[i].Data...)
		for _, s := range w.stations {
			s(p)
		}
	}
	w.rx.Release(fs[:n])
	return n > 0
}

// send puts a frame of a station on the cable.
func (w *world) send(p []byte) {
	w.t.Helper()
	if w.rng.Float64() >= w.loss {
		sendFrame(w.t, w.tx, p)
	}
}

// step advances the time to the host's next timer, at most to end.
func (w *world) step(end time.Time) (more bool) {
	w.settle()
	next := end
	for _, c := range w.h.all {
		if ns := c.clock.Next(); ns != timers.Never && c.clock.Time(ns).Before(next) {
			next = c.clock.Time(ns)
		}
	}
	w.now = next
	w.settle()
	return next.Before(end)
}

// pass advances the time by d.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	for end := w.now.Add(d); w.step(end); {
	}
}

// until advances the time until cond holds, and returns how long that was.
func (w *world) until(what string, limit time.Duration, cond func() bool) time.Duration {
	w.t.Helper()
	start := w.now
	for w.settle(); !cond(); {
		if !w.step(start.Add(limit)) && !cond() {
			w.t.Fatalf("within %v it never happened: %s; %+v", limit, what, w.h.Stats().Interfaces[0])
		}
	}
	return w.now.Sub(start)
}

// isReady reports whether Ready would return nil.
func (w *world) isReady() bool {
	select {
	case <-w.h.own.net.Ready():
		return w.h.own.net.Err() == nil
	default:
		return false
	}
}

func (w *world) mac() hal.MAC { return w.dev.Info().MAC }

// link returns the world's cable, for a fake peer.
func (w *world) link() stacktest.Link {
	return stacktest.Link{
		T:       w.t,
		HostMAC: w.mac(),
		Send:    w.send,
		Attach:  func(receive func([]byte)) { w.stations = append(w.stations, receive) },
		Settle:  w.settle,
	}
}
