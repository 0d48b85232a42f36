package netiftest

import (
	"errors"
	"os"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// SentDrops checks that Tx drops and counts packets that cannot be sent, and sends the others
// unchanged. The queue has an MTU of 1500 bytes and a virtio-net header. drops returns its counters.
func SentDrops(t *testing.T, tx hal.TxQueue, kernel *os.File, drops func() map[string]uint64) {
	t.Helper()
	var burst []hal.Frame
	add := func(size int, change func(f *hal.Frame)) {
		f := Alloc(t, tx, size)
		if change != nil {
			change(&f)
		}
		burst = append(burst, f)
	}
	add(13, nil)                                                                // tx-runt
	add(1514, func(f *hal.Frame) { f.Prepend(1) })                              // tx-too-long
	add(2000, nil)                                                              // tx-too-long: longer than the MTU, but no GSO packet
	add(60, func(f *hal.Frame) { f.Meta = hal.Meta{NeedsCsum: true, GSO: 77} }) // tx-offload
	add(60, func(f *hal.Frame) { f.More = true })                               // tx-chained, with the next
	add(60, nil)                                                                //
	add(60, func(f *hal.Frame) { f.Data[0] = 0xaa })                            // sent
	add(60, func(f *hal.Frame) { f.Data = f.Data[10:50]; f.Data[0] = 0xbb })    // sent, shortened at both ends
	add(60, func(f *hal.Frame) { f.Data = f.Data[:0] })                         // tx-runt
	add(60, func(f *hal.Frame) { f.Prepend(devqueue.Headroom)[0] = 0xcc })      // sent, grown
	add(1<<16, func(f *hal.Frame) { f.Data[0] = 0xdd; f.Meta = GSOMeta })       // sent, a GSO packet
	add(60, func(f *hal.Frame) { f.More = true })                               // tx-chained, without end
	if n, err := tx.Tx(burst); n != len(burst) || err != nil {
		t.Fatalf("Tx = %d, %v, want %d", n, err, len(burst))
	}
	b := make([]byte, 1<<17)
	for _, want := range []struct {
		size  int
		first byte
		meta  hal.Meta
	}{{60, 0xaa, hal.Meta{}}, {40, 0xbb, hal.Meta{}}, {60 + devqueue.Headroom, 0xcc, hal.Meta{}}, {1 << 16, 0xdd, GSOMeta}} {
		n, err := kernel.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		m, err := offload.ParseVirtio(b[:offload.VirtioLen], n-offload.VirtioLen)
		m.HdrLen = want.meta.HdrLen // a hint, which ParseVirtio leaves out
		if n != offload.VirtioLen+want.size || b[offload.VirtioLen] != want.first || m != want.meta || err != nil {
			t.Errorf("sent %d bytes, first %#x, %+v, %v; want %+v", n-offload.VirtioLen, b[offload.VirtioLen], m, err, want)
		}
	}
	d := drops()
	for why, want := range map[string]uint64{"tx-runt": 2, "tx-too-long": 2, "tx-offload": 1, "tx-chained": 2} {
		if d[why] != want {
			t.Errorf("%s: %d, want %d", why, d[why], want)
		}
	}
	if _, err := tx.Alloc(make([]hal.Frame, 1), devqueue.GSOMax+1); !errors.Is(err, hal.ErrTooLong) {
		t.Errorf("Alloc beyond GSOMax: %v", err)
	}
}

// MisusePanics checks that queues panic if a frame that is not on loan is released or sent. Without
// that, the frame's next user could get its packet overwritten. header is the length of the virtio-net
// header.
func MisusePanics(t *testing.T, rx hal.RxQueue, tx hal.TxQueue, kernel *os.File, header int) {
	for name, misuse := range map[string]func(){
		"release twice": func() {
			f := []hal.Frame{Alloc(t, tx, 60)}
			tx.Release(f)
			tx.Release(f)
		},
		"send after release": func() {
			f := []hal.Frame{Alloc(t, tx, 60)}
			tx.Release(f)
			tx.Tx(f)
		},
		"release a sent frame": func() {
			f := []hal.Frame{Alloc(t, tx, 60)}
			tx.Tx(f)
			tx.Release(f)
		},
		"send other memory": func() {
			f := Alloc(t, tx, 60)
			f.Data = make([]byte, 60)
			tx.Tx([]hal.Frame{f})
		},
		"send a received frame": func() {
			fs := make([]hal.Frame, 1)
			if _, err := kernel.Write(make([]byte, header+60)); err != nil {
				t.Fatal(err)
			}
			if n, err := rx.Rx(fs); n != 1 || err != nil {
				t.Fatal(n, err)
			}
			tx.Tx(fs)
		},
		"release frames that were not received": func() { rx.Release([]hal.Frame{{}, {}, {}}) },
	} {
		t.Run(name, func(t *testing.T) { Panics(t, misuse) })
	}
}

// Panics checks that f panics.
func Panics(t *testing.T, f func()) {
	t.Helper()
	defer func() {
		if recover() == nil {
			t.Error("not noticed")
		}
	}()
	f()
}
