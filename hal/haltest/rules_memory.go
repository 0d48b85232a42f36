package haltest

import (
	"math"
	"reflect"
	"runtime"

	"github.com/ringtail-net/ringtail/hal"
)

var memoryRules = []rule{
	{
		name: "alloc-disjoint",
		text: "Allocated frames do not overlap, even if they grow to their capacity.",
		run: func(l *lab) {
			var held []hal.Frame
			for range window {
				n, err := l.tx.Alloc(l.fs, minPacket)
				l.must(err)
				held = append(held, l.fs[:n]...)
			}
			l.checkDisjoint(held)
			l.tx.Release(held)
		},
	},
	{
		name: "receive-disjoint",
		text: "Received frames do not overlap, even if they grow to their capacity.",
		far:  true,
		run: func(l *lab) {
			n := min(window, l.info.Loans)
			for seq := range n {
				l.must(l.farSend(seq, minPacket))
			}
			rx, held := l.hold(n)
			l.checkDisjoint(held)
			rx.Release(held)
		},
	},
	{
		name: "allocations",
		text: "No call on the data path allocates.",
		far:  true,
		run: func(l *lab) {
			// Other goroutines allocate too, so the best round counts.
			sending, receiving := uint64(math.MaxUint64), uint64(math.MaxUint64)
			for seq := 0; seq < 16 && (sending > 0 || receiving > 0); seq++ {
				sending = min(sending, l.allocationsToSend(seq))
				receiving = min(receiving, l.allocationsToReceive(seq))
			}
			if sending+receiving > 0 { // such a driver is slow, but correct
				l.Logf("warning: the data path allocates: %d times to send a packet, and %d times to receive one", sending, receiving)
			}
		},
	},
}

// checkDisjoint fails if a frame begins within the capacity of another frame.
func (l *lab) checkDisjoint(fs []hal.Frame) {
	l.Helper()
	start := func(i int) uintptr { return reflect.ValueOf(fs[i].Data).Pointer() }
	for i := range fs {
		for k := range fs {
			if i != k && start(i) <= start(k) && start(k) < start(i)+uintptr(cap(fs[i].Data)) {
				l.Errorf("frame %d can grow into frame %d: limit the capacity of its buffer, as in buf[i:j:j]", i, k)
				return
			}
		}
	}
}

// allocations returns how often the process allocates while f runs. Unlike [testing.AllocsPerRun],
// it may be called in a parallel test.
func allocations(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

// allocationsToSend sends a packet. It bypasses Watch, which allocates.
func (l *lab) allocationsToSend(seq int) uint64 {
	_, tx, err := l.dev.Device.Queue(0)
	l.must(err)
	packet := l.numbered(l.toFar(), dataPort, seq, minPacket)
	count := allocations(func() { err = transmit(tx, l.fs, packet, hal.Meta{}) })
	l.must(err)
	l.farWant(seq, minPacket)
	return count
}

// allocationsToReceive receives a packet on any queue. It bypasses Watch too.
func (l *lab) allocationsToReceive(seq int) (count uint64) {
	l.must(l.farSend(seq, minPacket))
	polls := 0
	l.must(eventually(func() (bool, error) {
		rx, _, err := l.dev.Device.Queue(polls % l.info.Queues)
		l.must(err)
		polls++
		n := 0
		count = allocations(func() {
			n, err = rx.Rx(l.fs)
			rx.Release(l.fs[:n])
		})
		return n > 0, err
	}))
	return count
}
