package afxdp

import (
	"bytes"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// broadcast returns a packet of an EtherType for experiments (IEEE Std 802), which no other
// program sends.
func broadcast(size int) []byte {
	p := append([]byte("\xff\xff\xff\xff\xff\xff\x02\x00\x00\x00\x00\x01\x88\xb5"), bytes.Repeat([]byte("x"), size)...)
	return p[:size]
}

func firstQueue(t testing.TB, dev hal.Device) (hal.RxQueue, hal.TxQueue) {
	t.Helper()
	rx, tx, err := dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	return rx, tx
}

func sleeper(t testing.TB, dev hal.Device) hal.Sleeper {
	t.Helper()
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// fill gives a packet to the tx queue, and reports whether the queue took it.
func fill(t testing.TB, tx hal.TxQueue, packet []byte) bool {
	t.Helper()
	fs := alloc(t, tx, len(packet))
	if len(fs) == 0 {
		return false
	}
	for i := range fs {
		packet = packet[copy(fs[i].Data, packet):]
	}
	sent, err := tx.Tx(fs)
	if err != nil {
		t.Fatal(err)
	}
	tx.Release(fs[sent:])
	return sent == len(fs)
}

// send calls fill and rings the doorbell.
func send(t testing.TB, tx hal.TxQueue, packet []byte) bool {
	t.Helper()
	ok := fill(t, tx, packet)
	flush(t, tx)
	return ok
}

func flush(t testing.TB, tx hal.TxQueue) {
	t.Helper()
	if err := tx.Flush(); err != nil {
		t.Fatal(err)
	}
}

// alloc returns the frames for a packet, or none if the queue is full.
func alloc(t testing.TB, tx hal.TxQueue, size int) []hal.Frame {
	t.Helper()
	fs := make([]hal.Frame, 8)
	n, err := tx.Alloc(fs, size)
	if err != nil {
		t.Fatal(err)
	}
	return fs[:n]
}

// allocAll allocates short packets until the queue refuses one.
func allocAll(t testing.TB, tx hal.TxQueue) (loans []hal.Frame) {
	t.Helper()
	for fs := alloc(t, tx, 60); len(fs) > 0; fs = alloc(t, tx, 60) {
		loans = append(loans, fs...)
	}
	return loans
}

func isPending(tx hal.TxQueue) bool {
	_, ok := tx.(hal.Pending).Pending()
	return ok
}
