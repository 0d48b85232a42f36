package haltest

import (
	"fmt"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// dataPort is the destination port of the UDP test packets.
const dataPort = 40999

// window is how many packets are on their way at most, except in rules about loss. Every device has room for them.
const window = 4

// lab is the environment of a rule: the watched device, its first queue, and the far end.
type lab struct {
	*testing.T
	id   uint64 // marks the packets of this case
	open func(t *testing.T) Link
	dog  *watchdog

	dev  *Watched
	far  Far
	info hal.Info
	rx   hal.RxQueue
	tx   hal.TxQueue
	in   *inbox
	fs   []hal.Frame // room for a packet
}

var cases atomic.Uint32

func newLab(t *testing.T, link Link, open func(t *testing.T) Link, dog *watchdog) *lab {
	t.Helper()
	w := Watch(t, link.Dev)
	w.called = dog.called
	l := &lab{
		T: t, open: open, dog: dog, dev: w, far: link.Far, info: w.info,
		id: 0x68616c00<<32 | uint64(os.Getpid()&0xffff)<<16 | uint64(cases.Add(1)&0xffff),
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	// A shared device receives only packets to these addresses.
	if err := hal.SetLocal(w, hal.Local{Addrs: addrs}); err != nil {
		t.Fatalf("SetLocal: %v", err)
	}
	var err error
	if l.rx, l.tx, err = w.Queue(0); err != nil {
		t.Fatalf("Queue(0): %v", err)
	}
	if l.in, err = newInbox(w); err != nil {
		t.Fatal(err)
	}
	l.fs = make([]hal.Frame, max(1, l.info.MaxChain))
	return l
}

// addrs are the addresses of the device under test.
var addrs = []netip.Addr{dev4, dev6}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// packetMax is the length of the longest packet that is not a GSO packet.
func (l *lab) packetMax() int { return hal.EthernetHeaderLen + l.info.MTU }

// longest is the largest size for which Alloc must not fail.
func (l *lab) longest() int { return max(l.packetMax(), l.info.GSOMax) }

// sizes returns packet lengths to test: limits and their neighbors.
func (l *lab) sizes() []int {
	var s []int
	for _, n := range []int{minPacket, minPacket + 1, 191, 192, 193, 256, 1000, 1514, 4096, l.packetMax() - 1, l.packetMax()} {
		if n <= l.packetMax() {
			s = append(s, n)
		}
	}
	return s
}

// send transmits packet seq to the far end.
func (l *lab) send(seq, size int) error {
	return transmit(l.tx, l.fs, l.numbered(l.toFar(), dataPort, seq, size), hal.Meta{})
}

// farSend makes the far end send packet seq to the device.
func (l *lab) farSend(seq, size int) error {
	if err := l.far.Send(l.numbered(l.toDev(), dataPort, seq, size)); err != nil {
		return fmt.Errorf("far end: send %d bytes: %w", size, err)
	}
	return nil
}

// farRecv returns the next packet of this case at the far end.
func (l *lab) farRecv() (seq, size int, err error) {
	for deadline := time.Now().Add(guard); time.Now().Before(deadline); {
		data, err := l.far.Recv(guard)
		if err != nil {
			return 0, 0, fmt.Errorf("far end: %w", err)
		}
		if seq, ok := l.seqOf(l.toFar(), dataPort, data, hal.Meta{}); ok {
			return seq, len(data), nil
		}
	}
	return 0, 0, fmt.Errorf("far end: nothing but noise for %v", guard)
}

// farWant fails unless the next packet at the far end is packet seq, with size bytes.
func (l *lab) farWant(seq, size int) {
	l.Helper()
	gotSeq, gotSize, err := l.farRecv()
	if err != nil {
		l.Fatalf("packet %d of %d bytes did not arrive: %v", seq, size, err)
	}
	if gotSeq != seq || gotSize != size {
		l.Fatalf("the far end received packet %d of %d bytes, want packet %d of %d", gotSeq, gotSize, seq, size)
	}
}

// recv returns the next packet of this case that the device receives.
func (l *lab) recv() (seq int, a arrival, err error) {
	err = eventually(func() (bool, error) {
		if _, err := l.in.poll(); err != nil {
			return false, err
		}
		for {
			var ok bool
			if a, ok = l.in.pop(); !ok {
				return false, nil
			}
			if seq, ok = l.seqOf(l.toDev(), dataPort, a.data, a.meta); ok {
				return true, nil
			}
		}
	})
	return seq, a, err
}

// want fails unless the device receives packet seq next, with size bytes.
func (l *lab) want(seq, size int) arrival {
	l.Helper()
	got, a, err := l.recv()
	if err != nil {
		l.Fatalf("packet %d of %d bytes did not arrive: %v", seq, size, err)
	}
	if got != seq || len(a.data) != size {
		l.Fatalf("received packet %d of %d bytes, want packet %d of %d", got, len(a.data), seq, size)
	}
	return a
}

// works fails unless the device sends a packet and, if there is a far end, receives one.
func (l *lab) works(seq int) {
	l.Helper()
	l.must(l.send(seq, minPacket))
	if l.far == nil {
		return
	}
	l.farWant(seq, minPacket)
	l.must(l.farSend(seq, minPacket))
	l.want(seq, minPacket)
}

// drops returns how many packets the device has counted as dropped.
func (l *lab) drops() (n uint64) {
	for _, c := range hal.StatsOf(l.dev).Drops {
		n += c
	}
	return n
}

// sleeper returns a sleeper for devs that has done its first Wait.
func (l *lab) sleeper(devs ...hal.Device) hal.Sleeper {
	l.Helper()
	s, err := hal.NewSleeper(devs...)
	l.must(err)
	l.Cleanup(func() { s.Close() })
	return s
}

// within returns the next value from a channel, and fails if there is none within guard.
func within[T any](l *lab, c <-chan T, what string) T {
	l.Helper()
	select {
	case v := <-c:
		return v
	case <-time.After(guard):
		l.Fatalf("%s: not after %v", what, guard)
		panic("unreachable")
	}
}
