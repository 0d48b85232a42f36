package haltest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/sched"
)

// FarDevice returns a Far that uses a device at the other end. It implements [FarMeta] and io.Closer. The cleanup of
// t closes the device.
func FarDevice(t testing.TB, dev hal.Device) Far {
	t.Helper()
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	in, err := newInbox(dev)
	if err != nil {
		t.Fatal(err)
	}
	_, tx, err := dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Close()
		dev.Close()
	})
	return &farDevice{dev: dev, sleeper: s, in: in, tx: tx, chain: make([]hal.Frame, dev.Info().MaxChain)}
}

type farDevice struct {
	dev     hal.Device
	sleeper hal.Sleeper
	in      *inbox // only the goroutine in Recv uses it

	mu    sync.Mutex // guards the fields below
	tx    hal.TxQueue
	chain []hal.Frame
}

func (f *farDevice) Close() error { return f.dev.Close() }

func (f *farDevice) Send(packet []byte) error { return f.SendMeta(packet, hal.Meta{}) }

func (f *farDevice) SendMeta(packet []byte, m hal.Meta) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return transmit(f.tx, f.chain, packet, m)
}

func (f *farDevice) Recv(timeout time.Duration) ([]byte, error) {
	deadline := time.Now().Add(timeout)
	for {
		if a, ok := f.in.pop(); ok {
			return a.data, nil
		}
		if n, err := f.in.poll(); err != nil {
			return nil, err
		} else if n > 0 {
			continue
		}
		if !time.Now().Before(deadline) {
			return nil, fmt.Errorf("nothing has arrived for %v", timeout)
		}
		if err := f.sleeper.Wait(deadline); err != nil {
			return nil, err
		}
	}
}

// transmit sends one packet, and waits while the queue is full.
func transmit(tx hal.TxQueue, chain []hal.Frame, packet []byte, m hal.Meta) error {
	n := 0
	if err := untilRoom(tx, func() (ok bool, err error) {
		n, err = tx.Alloc(chain, len(packet))
		return n > 0, err
	}); err != nil {
		return fmt.Errorf("Alloc(%d): %w", len(packet), err)
	}
	fill(chain[:n], packet)
	chain[0].Meta = m
	if err := untilRoom(tx, func() (bool, error) {
		sent, err := tx.Tx(chain[:n])
		return sent > 0, err
	}); err != nil {
		tx.Release(chain[:n])
		return fmt.Errorf("Tx of %d bytes: %w", len(packet), err)
	}
	return tx.Flush()
}

// untilRoom repeats f, which is Alloc or Tx, until it returns true. While the queue is full it flushes, because the queue
// may be full of packets that the last Flush could not send.
func untilRoom(tx hal.TxQueue, f func() (bool, error)) error {
	return eventually(func() (bool, error) {
		ok, err := f()
		if !ok && err == nil {
			err = tx.Flush()
		}
		return ok, err
	})
}

func fill(chain []hal.Frame, packet []byte) {
	for i := range chain {
		packet = packet[copy(chain[i].Data, packet):]
	}
}

// eventually repeats f until it returns true or an error. It fails after guard.
func eventually(f func() (bool, error)) error {
	deadline := time.Now().Add(guard)
	for i := 0; ; i++ {
		if ok, err := f(); ok || err != nil {
			return err
		}
		if i < 100 { // in most cases f soon returns true
			sched.Yield(true)
			continue
		}
		time.Sleep(50 * time.Microsecond)
		if time.Now().After(deadline) {
			return fmt.Errorf("still not so after %v", guard)
		}
	}
}

// inbox receives from all queues of a device and stores copies of the packets.
type inbox struct {
	rx    []hal.RxQueue
	burst []hal.Frame
	got   []arrival
}

// arrival is a received packet.
type arrival struct {
	data   []byte
	meta   hal.Meta
	frames int
}

func newInbox(dev hal.Device) (*inbox, error) {
	info := dev.Info()
	in := &inbox{burst: make([]hal.Frame, max(32, info.MaxChain))}
	for i := range info.Queues {
		rx, _, err := dev.Queue(i)
		if err != nil {
			return nil, err
		}
		in.rx = append(in.rx, rx)
	}
	return in, nil
}

// poll receives one burst from every queue and returns the number of packets.
func (in *inbox) poll() (int, error) {
	was := len(in.got)
	for _, rx := range in.rx {
		n, err := rx.Rx(in.burst)
		if err != nil {
			return 0, err
		}
		for rest := in.burst[:n]; len(rest) > 0; {
			c := max(1, hal.ChainLen(rest))
			a := arrival{meta: rest[0].Meta, frames: c}
			for i := range c {
				a.data = append(a.data, rest[i].Data...)
			}
			in.got = append(in.got, a)
			rest = rest[c:]
		}
		rx.Release(in.burst[:n])
	}
	return len(in.got) - was, nil
}

func (in *inbox) pop() (arrival, bool) {
	if len(in.got) == 0 {
		return arrival{}, false
	}
	a := in.got[0]
	in.got = in.got[1:]
	return a, true
}
