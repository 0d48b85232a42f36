package netconf_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A world is a host in virtual time, on a cable to fake peers. Time passes and frames are delivered
// only in the world's methods, and the same seed gives the same frames.
type world struct {
	t    *testing.T
	now  time.Time
	h    *stack.Host
	dev  hal.Device // the host's end of the cable
	far  hal.Device // the peers' end
	rx   hal.RxQueue
	tx   hal.TxQueue
	loss float64 // the probability that a frame is lost, in each direction
	rng  *rand.Rand

	// stations receive every frame that the host has sent, except the lost ones.
	stations []func(frame []byte)
}

func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	return newWorldWithMTU(t, seed, 1500)
}

func newWorldWithMTU(t *testing.T, seed uint64, mtu int) *world {
	t.Helper()
	w := &world{t: t, now: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC), rng: rand.New(rand.NewPCG(seed, 7))}
	var err error
	w.dev, w.far, err = loopback.Pair(loopback.Config{NoGSO: true, MTU: mtu})
	w.check(err)
	t.Cleanup(func() { w.far.Close() })
	w.rx, w.tx, err = w.far.Queue(0)
	w.check(err)
	return w
}

func (w *world) check(err error) {
	if err != nil {
		w.t.Helper()
		w.t.Fatal(err)
	}
}

// open creates the host, with i as its interface eth0.
func (w *world) open(cfg stack.Config, i stack.Interface) *stack.Host {
	w.t.Helper()
	if i.Device == nil {
		i.Device = w.dev
	}
	i.Name = "eth0"
	cfg.Interfaces = []stack.Interface{i}
	cfg.Sim = &stack.Sim{Now: func() time.Time { return w.now }, Seed: w.rng.Uint64()}
	h, err := stack.New(cfg)
	w.check(err)
	w.t.Cleanup(func() { h.Close() })
	w.h = h
	return h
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

// send sends a peer's frame to the host.
func (w *world) send(frame []byte) {
	if w.rng.Float64() < w.loss {
		return
	}
	frames := make([]hal.Frame, 1)
	if n, err := w.tx.Alloc(frames, len(frame)); n != 1 {
		w.t.Fatalf("Alloc: %d, %v", n, err)
	}
	copy(frames[0].Data, frame)
	if n, err := w.tx.Tx(frames); n != 1 {
		w.t.Fatalf("Tx: %d, %v", n, err)
	}
	w.check(w.tx.Flush())
}

// deliver passes frames from the host to the stations, and reports whether there were any.
func (w *world) deliver() bool {
	var frames [16]hal.Frame
	n, err := w.rx.Rx(frames[:])
	w.check(err)
	for _, f := range frames[:n] {
		if w.rng.Float64() < w.loss {
			continue
		}
		frame := slices.Clone(f.Data)
		for _, receive := range w.stations {
			receive(frame)
		}
	}
	w.rx.Release(frames[:n])
	return n > 0
}

// settle runs the host and delivers its frames until there is no work left at the present time.
func (w *world) settle() {
	for range 1000 {
		w.h.Drive()
		if !w.deliver() {
			return
		}
	}
	w.t.Fatal("the world does not come to rest")
}

// step advances the time to the host's next timer, at most to end. It reports whether that is before end.
func (w *world) step(end time.Time) bool {
	w.settle()
	next, ok := w.h.DriveOps()
	if !ok || next.After(end) {
		next = end
	}
	w.now = next
	w.settle()
	return next.Before(end)
}

// pass advances the time by d.
func (w *world) pass(d time.Duration) {
	end := w.now.Add(d)
	for w.step(end) {
	}
}

// until advances the time until cond holds, and returns how long that took.
func (w *world) until(what string, limit time.Duration, cond func() bool) time.Duration {
	w.t.Helper()
	start := w.now
	w.settle()
	for !cond() {
		more := w.step(start.Add(limit))
		if !more && !cond() {
			w.t.Fatalf("within %v it never happened: %s; %+v", limit, what, w.h.Stats().Interfaces[0])
		}
	}
	return w.now.Sub(start)
}

// isReady reports whether Ready would return nil.
func (w *world) isReady() bool {
	m := managerOf(w.h)
	select {
	case <-m.Ready():
		return m.Err() == nil
	default:
		return false
	}
}
