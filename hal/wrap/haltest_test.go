package wrap_test

import (
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Every wrapper around a device fulfils the contract of a device.
func TestWrappersKeepTheContract(t *testing.T) {
	t.Parallel()
	discard := slog.New(slog.NewTextHandler(io.Discard, nil))
	delayed := wrap.Faults{Delay: 200 * time.Microsecond, Jitter: 100 * time.Microsecond}
	for _, c := range []struct {
		name string
		wrap func(*testing.T, hal.Device) hal.Device
	}{
		{"faults=none", func(_ *testing.T, d hal.Device) hal.Device { return wrap.Inject(d, wrap.InjectOptions{}) }},
		{"faults=delay", func(t *testing.T, d hal.Device) hal.Device {
			return withTurns(t, wrap.Inject(d, wrap.InjectOptions{Faults: delayed}))
		}},
		{"pcap", func(_ *testing.T, d hal.Device) hal.Device { return capture(d) }},
		{"trace", func(_ *testing.T, d hal.Device) hal.Device {
			return wrap.Trace(d, discard, wrap.TraceOptions{})
		}},
		{"pace", func(_ *testing.T, d hal.Device) hal.Device { return wrap.Pace(d, 50*time.Microsecond) }},
		{"stats", func(_ *testing.T, d hal.Device) hal.Device { return wrap.Stats(d) }},
		{"all", func(_ *testing.T, d hal.Device) hal.Device {
			return wrap.Stats(wrap.Pace(wrap.Trace(capture(wrap.Inject(d, wrap.InjectOptions{})), discard, wrap.TraceOptions{}), 50*time.Microsecond))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for _, config := range []loopback.Config{{Name: "whole"}, {Name: "chains", Chunk: 512, Frames: 256}, {Name: "nogso", NoGSO: true}} {
				t.Run(config.Name, func(t *testing.T) {
					t.Parallel()
					if config.Name != "whole" || c.name != "all" {
						testenv.Slow(t, "all but one form of frames, delays, and each wrapper by itself")
					}
					haltest.Run(t, func(t *testing.T) haltest.Link {
						wire, err := loopback.New(config)
						if err != nil {
							t.Fatal(err)
						}
						near, err := wire.Device(loopback.Config{})
						if err != nil {
							t.Fatal(err)
						}
						far, err := wire.Device(loopback.Config{})
						if err != nil {
							t.Fatal(err)
						}
						return haltest.Link{Dev: c.wrap(t, near), Far: haltest.FarDevice(t, far)}
					})
				})
			}
		})
	}
}

func capture(d hal.Device) hal.Device {
	return wrap.Pcap(d, pcapng.NewWriter(io.Discard, ""), wrap.PcapOptions{})
}

// turnedDevice is a device that is flushed when a packet is due, as a host's turn does it. Package
// haltest sends a packet and waits for it at the other end.
type turnedDevice struct {
	hal.Device
	rx   hal.RxQueue
	tx   turnedTx
	end  chan struct{}
	done sync.WaitGroup
	once sync.Once
}

type turnedTx struct {
	hal.TxQueue
	mu sync.Mutex
}

func withTurns(t *testing.T, dev hal.Device) hal.Device {
	rx, tx, err := dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	d := &turnedDevice{Device: dev, rx: rx, tx: turnedTx{TxQueue: tx}, end: make(chan struct{})}
	d.done.Go(func() {
		for {
			if at, ok := hal.PendingOf(tx); ok && !at.After(time.Now()) {
				d.tx.Flush()
			}
			select {
			case <-d.end:
				return
			case <-time.After(50 * time.Microsecond):
			}
		}
	})
	return d
}

func (d *turnedDevice) Unwrap() hal.Device { return d.Device }

func (d *turnedDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	_, _, err := d.Device.Queue(i)
	return d.rx, &d.tx, err
}

func (d *turnedDevice) Close() error {
	d.once.Do(func() { close(d.end) })
	err := d.Device.Close()
	d.done.Wait()
	return err
}

func (t *turnedTx) Unwrap() hal.TxQueue { return t.TxQueue }

func (t *turnedTx) Alloc(fs []hal.Frame, size int) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.TxQueue.Alloc(fs, size)
}

func (t *turnedTx) Tx(fs []hal.Frame) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.TxQueue.Tx(fs)
}

func (t *turnedTx) Flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.TxQueue.Flush()
}

func (t *turnedTx) Release(fs []hal.Frame) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.TxQueue.Release(fs)
}
