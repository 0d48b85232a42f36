package host_test

import (
	"net/netip"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
)

// A floodedDevice has another datagram whenever it is asked, while its flood is on.
type floodedDevice struct {
	hal.Device
	frame    []byte
	on       atomic.Bool
	received atomic.Int64
	wake     atomic.Pointer[func()]
}

func (d *floodedDevice) Info() hal.Info {
	info := d.Device.Info()
	info.RxOffloads, info.MaxChain = 0, 1
	return info
}

func (d *floodedDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	_, tx, err := d.Device.Queue(i)
	return d, tx, err
}

func (d *floodedDevice) Notify(f func())     { d.wake.Store(&f) }
func (d *floodedDevice) Release([]hal.Frame) {}

func (d *floodedDevice) Rx(frames []hal.Frame) (int, error) {
	if !d.on.Load() {
		return 0, nil
	}
	for i := range frames {
		frames[i] = hal.NewFrame(d.frame, 0, len(d.frame), 0)
	}
	d.received.Add(int64(len(frames)))
	return len(frames), nil
}

// Under a flood, a program that only reads gets a large part of the datagrams that the host receives. In a
// receive livelock it gets one of 256.
func TestNoReceiveLivelock(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // other processes cannot favour the poller's thread
	for _, name := range []string{"Pop", "ReadFrom"} {
		t.Run(name, func(t *testing.T) {
			dev := &floodedDevice{Device: orFail(hal.Open("loopback:flood" + name))(t)}
			mac := dev.Info().MAC
			dev.frame = slices.Concat(mac[:], []byte{2, 0, 0, 0, 0, 1, 8, 0},
				[]byte{0x45, 0, 0, 92, 0, 0, 0, 0, 64, 17, 0x65, 0xc9, 10, 99, 0, 1, 10, 99, 0, 2}, // IPv4
				[]byte{0x1b, 0x59, 0x1b, 0x58, 0, 72, 0, 0}, make([]byte, 64))                      // UDP, to port 7000
			addrs := []netip.Prefix{netip.MustParsePrefix("10.99.0.2/24")}
			host := orFail(ringtail.Open(ringtail.Config{Device: dev, Addrs: addrs, NoAddressCheck: true}))(t)
			defer host.Close()
			var read func()
			if lib := host.LibOS(); name == "Pop" {
				qd := orFail(lib.Socket(api.UDP4))(t)
				orFail(0, lib.Bind(qd, netip.MustParseAddrPort("0.0.0.0:7000")))(t)
				read = func() {
					done := orFail(lib.Wait(t.Context(), orFail(lib.Pop(qd))(t)))(t)
					done.SGA.Free()
				}
			} else {
				conn, buf := orFail(host.Net().ListenPacket("udp4", ":7000"))(t), make([]byte, 64)
				read = func() {
					_, _, err := conn.ReadFrom(buf)
					orFail(0, err)(t)
				}
			}
			dev.on.Store(true)
			defer dev.on.Store(false)
			(*dev.wake.Load())()
			const reads, mostReceived = 100_000, 2_000_000
			for n := range reads {
				read()
				if received := dev.received.Load(); received > mostReceived {
					t.Fatalf("the program has read %d of %d datagrams", n, received)
				}
			}
			t.Logf("the program has read %d of %d datagrams", reads, dev.received.Load())
		})
	}
}

// orFail returns a function that returns v, or fails its test if there is an error.
func orFail[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
		return v
	}
}
