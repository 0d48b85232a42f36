package serve

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// headers is the length of the headers of Ethernet, IPv4 and TCP with timestamps. A bare frame has
// room for them, so it is as long as a stack's.
const headers = 14 + 20 + 32

// A Bare is a device without a stack: a Write is one frame, and a Read spins until one has arrived.
// Its round trip is the least that a stack on that device can take.
type Bare struct {
	hal.Device
	rx hal.RxQueue
	tx hal.TxQueue
	fs []hal.Frame
}

// OpenBare opens the device of a spec.
func OpenBare(spec string) (*Bare, error) {
	dev, err := hal.Open(spec)
	if err != nil {
		return nil, err
	}
	rx, tx, err := dev.Queue(0)
	if err != nil {
		return nil, errors.Join(err, dev.Close())
	}
	return &Bare{dev, rx, tx, make([]hal.Frame, dev.Info().MaxChain)}, nil
}

// AwaitLink returns when the other end is there. A frame sent before would be lost for good.
func (b *Bare) AwaitLink() {
	for b.Info().Link == hal.LinkDown {
		time.Sleep(time.Millisecond)
	}
}

// Read polls until a frame has arrived, and copies its payload.
func (b *Bare) Read(p []byte) (n int, err error) {
	// A host yields here too, before the answer can arrive. Without that p99 can be ten times as long, probably because
	// Go's monitor thread wakes often for a goroutine that stays in calls of C.
	runtime.Gosched()
	for n == 0 {
		if n, err = b.rx.Rx(b.fs); err != nil {
			return 0, err
		}
	}
	defer b.rx.Release(b.fs[:n])
	return copy(p, b.fs[0].Data[headers:]), nil
}

// Write sends one frame.
func (b *Bare) Write(p []byte) (n int, err error) {
	for n == 0 {
		if n, err = b.tx.Alloc(b.fs, headers+len(p)); err != nil {
			return 0, err
		}
	}
	copy(b.fs[0].Data, hal.Broadcast[:])
	copy(b.fs[0].Data[headers:], p)
	for sent := 0; sent == 0; { // memif has no room for the first answer until the client has polled
		if sent, err = b.tx.Tx(b.fs[:n]); err != nil {
			return 0, err
		}
	}
	return len(p), b.tx.Flush()
}

func bare(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 1 {
		return fmt.Errorf("want a spec, not %q", words)
	}
	b, err := OpenBare(words[0])
	if err != nil {
		return err
	}
	defer b.Close()
	go echo(b)
	return Ready(in, out)
}
