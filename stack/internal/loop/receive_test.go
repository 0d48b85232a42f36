package loop

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// A ringDevice has a queue that must be polled, as that of a NIC.
type ringDevice struct {
	hal.Device
	isTunnel bool
}

type polledQueue struct{ hal.RxQueue }

func (polledQueue) Look() (bool, time.Duration) { return false, time.Millisecond }

func (d ringDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return polledQueue{rx}, tx, err
}

func (d ringDevice) Info() hal.Info { return hal.Info{Queues: 1, PointToPoint: d.isTunnel} }

// The clock decides about the scheduler, and the device about the watchdog, which wakes an idle process.
func TestSchedulerOfEachDevice(t *testing.T) {
	type scheduler struct{ inRealTime, hasRing, hasWatchdog bool }
	check := func(t *testing.T, name string, wrap func(hal.Device) hal.Device, want scheduler) {
		a, b, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		defer b.Close()
		var l Loop
		if err := l.Init(Config{Devices: []hal.Device{wrap(a)}, Clock: timers.New(timers.Config{WakeBy: l.WakeBy})}); err != nil {
			t.Fatal(err)
		}
		defer l.Close(nil)
		if got := (scheduler{l.InRealTime(), l.HasRing(), l.watchdog.timers != nil}); got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
	notifying := func(d hal.Device) hal.Device { return d }
	check(t, "NIC", func(d hal.Device) hal.Device { return ringDevice{d, false} }, scheduler{true, true, true})
	check(t, "TUN", func(d hal.Device) hal.Device { return ringDevice{d, true} }, scheduler{true, true, false})
	check(t, "WireGuard", notifying, scheduler{true, false, false})
	synctest.Test(t, func(t *testing.T) { check(t, "bubble", notifying, scheduler{}) })
}

func TestPollingCallerYieldsOnceInATimeSlice(t *testing.T) {
	polled, inMemory := &earlyReceive{looker: struct{ hal.Looker }{}}, new(earlyReceive)
	for r, want := range map[*earlyReceive]int{polled: 10, inMemory: 0} {
		yields := 0
		for ms := range int64(80) {
			if r.takeYield(ms * int64(time.Millisecond)) {
				yields++
			}
		}
		if yields != want {
			t.Errorf("%d yields in 80 ms, want %d", yields, want)
		}
	}
}
