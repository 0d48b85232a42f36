package tuntap

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// These tests concern a TUN. Package tap tests everything that both kinds have in common.

// openTUN returns a queue with offloads on a socket pair, and the kernel's end.
func openTUN(t testing.TB) (*Queue, *os.File) {
	fd, kernel := netiftest.SocketPair(t)
	q := NewQueue(fd, Format{Header: offload.VirtioLen, MTU: 1500, Offloads: hal.Csum | hal.TSO4, Ethernet: new(iplink.NewEthernet())})
	t.Cleanup(func() { q.Close() })
	return q, kernel
}

// A GSO packet of TCP over IPv4, as the host and as the kernel describe it.
var (
	packet = append([]byte{0x45}, make([]byte, 2999)...)
	frame  = slices.Concat(make([]byte, 12), []byte{8, 0}, packet)
	meta   = hal.Meta{NeedsCsum: true, CsumStart: 34, CsumOffset: 16, GSO: hal.GSOTCP4, GSOSize: 1024, HdrLen: 54}
	virtio = []byte{1, 1, 40, 0, 0, 4, 20, 0, 16, 0}
)

type parcel []byte

func (p parcel) Len() int                     { return len(p) }
func (p parcel) Pieces(buf [][]byte) [][]byte { return append(buf, p[:54], p[54:]) }
func (parcel) Release()                       {}

// The offsets lack the Ethernet header, also in a packet that is retried.
func TestSentOffsets(t *testing.T) {
	for _, isParcel := range []bool{false, true} {
		q, kernel := openTUN(t)
		fs, sent := make([]hal.Frame, 1), 0
		for ; ; sent++ {
			if isParcel {
				q.Tx.Pack(fs, parcel(frame))
			} else {
				q.Tx.Alloc(fs, len(frame))
				copy(fs[0].Data, frame)
			}
			fs[0].Meta = meta
			if n, err := q.Tx.Tx(fs); err != nil {
				t.Fatal(err)
			} else if n == 0 {
				break
			}
		}
		for i := range sent + 1 {
			if i == sent {
				if n, err := q.Tx.Tx(fs); n != 1 || !bytes.HasPrefix(frame, fs[0].Data) {
					t.Fatalf("parcel: %v: the retry returns %d, %v, or has changed the frame", isParcel, n, err)
				}
			}
			b := make([]byte, 4000)
			if n, err := kernel.Read(b); !bytes.Equal(b[:n], slices.Concat(virtio, packet)) {
				t.Fatalf("parcel: %v: packet %d begins with %x, %v", isParcel, i, b[:30], err)
			}
		}
	}
}

// FuzzRx: a message is either counted as a drop, or arrives with offsets that lie in its frame.
func FuzzRx(f *testing.F) {
	f.Add(slices.Concat(virtio, packet))
	f.Add(slices.Concat([]byte{1, 0, 0, 0, 0, 0, 0xfa, 0xff, 0, 0}, packet)) // the offset overflows
	f.Add(slices.Concat([]byte{2, 1, 0, 0, 0, 4, 0, 0, 0, 0}, packet))
	// A datagram whose partial checksum belongs to a tunnel's inner packet.
	f.Add(slices.Concat([]byte{1, 0, 0, 0, 0, 0, 70, 0, 6, 0}, []byte{0x45, 3: 100, 9: 17, 25: 80, 99: 0}))
	f.Add(virtio)
	f.Add(virtio[:3])
	q, kernel := openTUN(f)
	drops := func() (sum int) {
		for _, n := range Stats(q).Drops {
			sum += int(n)
		}
		return sum
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		message = message[:min(len(message), 70000)]
		before, fs := drops(), make([]hal.Frame, 2)
		kernel.Write(message)
		n, err := q.Rx.Rx(fs)
		defer q.Rx.Release(fs[:n])
		if dropped := drops() - before; err != nil || n+dropped != 1 {
			t.Fatalf("%d frames, %d drops, %v", n, dropped, err)
		}
		m, want := fs[0].Meta, meta
		if n == 1 && (len(fs[0].Data) != len(message)+4 || m.NeedsCsum && (m.CsumStart < 14 || int(m.CsumStart)+int(m.CsumOffset)+2 > len(fs[0].Data))) {
			t.Errorf("%d bytes with %+v", len(fs[0].Data), m)
		}
		if want.HdrLen = 0; bytes.Equal(message, slices.Concat(virtio, packet)) && m != want {
			t.Errorf("%+v, want %+v", m, want)
		}
	})
}

// ARP never reaches the kernel. Its answers wake the host, and their memory is bounded.
func TestAnswers(t *testing.T) {
	q, _ := openTUN(t)
	request := []byte{12: 8, 6, 21: 1, 28: 10, 0, 0, 1, 38: 10, 0, 0, 2}
	wakeUps, fs := 0, make([]hal.Frame, 1)
	q.Rx.Notify(func() { wakeUps++ })
	for range maxAnswers + 1 {
		q.Tx.Alloc(fs, len(request))
		copy(fs[0].Data, request)
		if n, err := q.Tx.Tx(fs); n != 1 {
			t.Fatal(n, err)
		}
	}
	if s := Stats(q); s.TxPackets != 0 || s.Drops["tx-no-memory"] != 1 {
		t.Errorf("%+v", s)
	}
	for i := range maxAnswers {
		if wakeUps == 0 {
			t.Fatalf("the host sleeps before answer %d", i)
		}
		wakeUps = 0
		if n, err := q.Rx.Rx(fs); n != 1 || fs[0].Data[21] != 2 {
			t.Fatalf("answer %d: %d frames, %v", i, n, err)
		}
		q.Rx.Release(fs)
	}
	if n, _ := q.Rx.Rx(fs); n != 0 || wakeUps != 0 {
		t.Errorf("%d frames and %d wake-ups too many", n, wakeUps)
	}
}

// trySend reports whether the queue takes one more packet. If so, the kernel may respond to it.
func trySend(t *testing.T, q *Queue, kernel *os.File, responds bool) bool {
	fs := make([]hal.Frame, 1)
	q.Tx.Alloc(fs, 60)
	copy(fs[0].Data, frame)
	n, err := q.Tx.Tx(fs)
	if err != nil {
		t.Fatal(err)
	}
	if n == 0 {
		q.Tx.Release(fs)
		return false
	}
	kernel.Read(make([]byte, 100))
	if responds {
		kernel.Write(packet[:40])
	}
	return true
}

func TestResponsesFitTheKernelsQueue(t *testing.T) { synctest.Test(t, testResponsesFit) }

func testResponsesFit(t *testing.T) {
	const queueLen, limit = 50, 40
	fd, kernel := netiftest.SocketPair(t)
	q := NewQueue(fd, Format{MTU: 1500, QueueLen: queueLen, Ethernet: new(iplink.NewEthernet())})
	defer q.Close()
	sendAll := func(responds bool) (sent int) {
		for sent < 2*queueLen && trySend(t, q, kernel, responds) {
			sent++
		}
		return sent
	}
	receive := func(burst int) {
		fs := make([]hal.Frame, burst)
		n, _ := q.Rx.Rx(fs)
		q.Rx.Release(fs[:n])
	}
	kernel.Write(packet[:40])
	if sent := sendAll(false); sent != 2*queueLen {
		t.Errorf("a user that has never received sends only %d packets", sent)
	}
	receive(queueLen)
	if sent := sendAll(false); sent != 2*queueLen {
		t.Errorf("without responses, only %d packets are sent", sent)
	}
	receive(1)
	for round := range 3 {
		if sent := sendAll(true); sent != limit {
			t.Fatalf("round %d: %d packets are sent before a read, want %d", round, sent, limit)
		}
		receive(8)
		if sent := sendAll(true); sent != 8 {
			t.Fatalf("round %d: %d packets are sent after 8 reads", round, sent)
		}
		receive(queueLen)
	}
	sendAll(true)
	time.Sleep(readWait)
	if sent := sendAll(false); sent != 2*queueLen {
		t.Errorf("a user that no longer receives sends only %d packets", sent)
	}
	receive(queueLen)
	if sent := sendAll(true); sent != limit {
		t.Errorf("once it receives again, it sends %d packets before a read", sent)
	}
}
