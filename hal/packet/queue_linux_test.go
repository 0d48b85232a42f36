package packet

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// openSocketPair returns queues on one end of a socket pair. The test is the kernel at the other
// end, and can send malformed packets.
func openSocketPair(t *testing.T) (rx *rxQueue, tx *afpacket.TxQueue, kernel *os.File) {
	t.Helper()
	queue, kernel := netiftest.SocketPair(t)
	w := &interfaceState{ifname: "test0", offload: afpacket.Offloads()}
	w.mtu.Store(1500)
	rx, tx = newRx(w), afpacket.NewTxQueue("packet", w.ifname, w, afpacket.Offloads())
	rx.Open(queue)
	tx.Open(queue)
	t.Cleanup(func() { unix.Close(rx.Retire()) })
	return rx, tx, kernel
}

// badPackets returns malformed packets by the reason for which they are dropped.
func badPackets() map[devqueue.Drop][][]byte {
	good := make([]byte, offload.VirtioLen+60)
	badCsum, unknown, noSize := bytes.Clone(good), bytes.Clone(good), bytes.Clone(good)
	copy(badCsum, "\x01\x00\x00\x00\x00\x00\xff\xff\x10\x00")
	copy(unknown, "\x00\x7f")
	copy(noSize, "\x01\x01")
	return map[devqueue.Drop][][]byte{
		devqueue.RxBadHeader: {badCsum, unknown, noSize},
		devqueue.RxRunt:      {good[:5], good[:offload.VirtioLen+13]},
		devqueue.RxTooLong:   {make([]byte, readSize+1)},
	}
}

func TestReceivedDrops(t *testing.T) {
	rx, _, kernel := openSocketPair(t)
	fs := make([]hal.Frame, 20)
	receive := func(p []byte, want int) {
		t.Helper()
		if _, err := kernel.Write(p); err != nil {
			t.Fatal(err)
		}
		n, err := rx.Rx(fs)
		if n != want || err != nil || n > 0 && len(fs[0].Data) != len(p)-offload.VirtioLen {
			t.Fatalf("Rx = %d, %v, want %d", n, err, want)
		}
		rx.Release(fs[:n])
	}
	for why, packets := range badPackets() {
		for _, p := range packets {
			receive(p, 0)
		}
		receive(make([]byte, readSize), 1) // the longest without BIG TCP
		if got := rx.Dropped(why); got != uint64(len(packets)) {
			t.Errorf("reason %d: %d, want %d", why, got, len(packets))
		}
	}
	for range rx.pool.Limit { // a dropped packet returns its buffer
		receive([]byte{0}, 0)
	}
	receive(make([]byte, 1<<17), 1) // the buffers have grown
	if s := sumStats([]*devqueue.Counters{&rx.Counters}, nil, 0); s.RxPackets != 4 || s.RxBytes != 3*readSize+1<<17-4*offload.VirtioLen {
		t.Errorf("%d packets and %d bytes counted", s.RxPackets, s.RxBytes)
	}
}

// TestReceivedInBursts mixes bursts and loans of all sizes. Every packet is received once, in order,
// and in a buffer of its own.
func TestReceivedInBursts(t *testing.T) {
	rx, _, kernel := openSocketPair(t)
	var held []hal.Frame
	next, sent := 0, 0
	receive := func(room, keep int) (n int) {
		fs := make([]hal.Frame, room)
		n, err := rx.Rx(fs)
		if err != nil {
			t.Fatal(err)
		}
		for held = append(held, fs[:n]...); len(held) > keep; held = held[1:] {
			f := held[0]
			if got := int(f.Data[0]) | int(f.Data[59])<<8; got != next {
				t.Fatalf("packet %d after packet %d", got, next-1)
			}
			next++
			rx.Release(held[:1])
		}
		return n
	}
	for round := range 200 {
		for range round * 7 % 23 {
			p := make([]byte, offload.VirtioLen+60)
			p[offload.VirtioLen], p[len(p)-1] = byte(sent), byte(sent>>8)
			if _, err := kernel.Write(p); err != nil {
				t.Fatal(err)
			}
			sent++
		}
		receive(1+round*13%90, round*5%60)
	}
	for receive(7, 0) > 0 {
	}
	if next < 1000 || next != sent || rx.lent != 0 {
		t.Errorf("%d packets of %d, %d on loan", next, sent, rx.lent)
	}
}

// TestRingDrops reads a ring with malformed blocks and packets.
func TestRingDrops(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fds[0])
	defer unix.Close(fds[1])
	const size = 4096
	q := newRingQueue(&interfaceState{ifname: "test0"}, make([]byte, ringBlocks*size))
	q.Open(fds[0])
	good := make([]byte, offload.VirtioLen+60)
	give := func(packets ...[]byte) block {
		b := q.block(q.current)
		fillBlock(b, packets...)
		b.status().Store(unix.TP_STATUS_USER)
		return b
	}
	fs := make([]hal.Frame, 8)
	receive := func(want int) {
		t.Helper()
		n, err := q.Rx(fs)
		if n != want || err != nil {
			t.Fatalf("Rx = %d, %v, want %d", n, err, want)
		}
		q.Release(fs[:n])
	}
	for why, packets := range badPackets() {
		for _, p := range packets {
			if why == devqueue.RxTooLong { // the kernel has cut it
				give(good)[blockHeader+packetLen]++
			} else {
				give(p)
			}
			receive(0)
		}
	}
	b := give(good, good, good)
	b[blockCount] = 9
	receive(3)
	b = give(good)
	b[blockFirst] = 1
	receive(0)
	for i := range 3 * ringBlocks { // the ring still works
		give(good)
		if receive(1); i == 0 {
			receive(0)
		}
	}
	for why, want := range map[devqueue.Drop]uint64{devqueue.RxBadHeader: 3, devqueue.RxRunt: 2, devqueue.RxTooLong: 1, rxBadBlock: 2} {
		if got := q.Dropped(why); got != want {
			t.Errorf("reason %d: %d, want %d", why, got, want)
		}
	}
}

// Frames on loan keep their bytes, however many packets follow. At the limit of loans, the packets wait.
func TestLoansOfEveryQueue(t *testing.T) {
	for name, c := range queueKinds {
		t.Run(name, func(t *testing.T) {
			dev, send := openOnTAP(t, c)
			rx, _ := netiftest.Queues(t, dev)
			if _, err := rx.Rx(nil); err != hal.ErrShortBurst {
				t.Errorf("Rx without room: %v", err)
			}
			loans := dev.Info().Loans
			fs := make([]hal.Frame, loans+1)
			lent := 0
			borrow := func() bool {
				n, err := rx.Rx(fs[lent:])
				if err != nil {
					t.Fatal(err)
				}
				lent += n
				return n > 0
			}
			for i := range loans + 1 {
				p := plainPacket(dev.mac)
				p[len(p)-1] = byte(i)
				send(p)
				borrow()
			}
			testenv.WaitUntil(t, "all loans are taken", func() bool { return !borrow() && lent >= loans })
			if lent != loans {
				t.Fatalf("%d frames are on loan, want %d", lent, loans)
			}
			if s := dev.Stats(); int(s.RxPackets) != loans || int(s.RxBytes) != 100*loans {
				t.Errorf("%d packets and %d bytes are counted", s.RxPackets, s.RxBytes)
			}
			rx.Release(fs[:1])
			netiftest.Panics(t, func() { rx.Release(fs[:1]) })
			testenv.WaitUntil(t, "the last packet arrives, unless each loan has held a block of its own", func() bool {
				return borrow() || c.Ring && dev.Stats().Drops["rx-queue-full"] > 0
			})
			for i := 1; i < lent; i++ {
				if got := fs[i].Data[99]; got != byte(i) {
					t.Fatalf("frame %d has packet %d", i, got)
				}
			}

			dev.Close()
			rx.Release(fs) // after Close, even a second release is harmless
			if _, err := rx.Rx(fs); err != hal.ErrClosed {
				t.Errorf("Rx after Close: %v", err)
			}
		})
	}
}

// When the ring wraps around to a block with a frame on loan, its packets must not be received again.
func TestRingWaitsForALentBlock(t *testing.T) {
	fd, _ := netiftest.SocketPair(t)
	defer unix.Close(fd)
	q := newRingQueue(&interfaceState{ifname: "test0"}, make([]byte, ringBlocks*4096))
	q.Open(fd)
	fs := make([]hal.Frame, 4)
	for i := range ringBlocks {
		fillBlock(q.block(i), make([]byte, offload.VirtioLen+60))
		q.block(i).status().Store(unix.TP_STATUS_USER)
		if n, err := q.Rx(fs); n != 1 || err != nil {
			t.Fatalf("block %d: Rx = %d, %v", i, n, err)
		}
		if i > 0 {
			q.Release(fs[:1])
		}
	}
	if q.block(0).status().Load() != unix.TP_STATUS_USER {
		t.Error("the kernel may overwrite a frame on loan")
	}
}

// openSlotPair returns a queue with a ring of slots, for which the test is the kernel. fill hands the next slot over, with
// a packet that begins with its virtio-net header.
func openSlotPair(t *testing.T) (q *slotQueue, fill func(packet []byte, status uint32)) {
	fd, _ := netiftest.SocketPair(t)
	ring := slotRing{slotLayout: slotLayout{bytes: slotBlock, width: 1}, mem: make([]byte, slotBlock), slots: slotBlock / slotSize}
	q = newSlotQueue(&interfaceState{ifname: "test0"}, ring)
	q.Open(fd)
	t.Cleanup(func() { unix.Close(q.Retire()) })
	filled := 0
	return q, func(packet []byte, status uint32) {
		const start = 66 // of the virtio-net header
		s := ring.at(filled)
		filled++
		stored := copy(s[start:], packet)
		*s.header() = unix.Tpacket2Hdr{
			Status: unix.TP_STATUS_USER | status, Mac: start + offload.VirtioLen,
			Len: uint32(len(packet) - offload.VirtioLen), Snaplen: uint32(stored - offload.VirtioLen),
		}
	}
}

// A slot without a valid packet is counted, and does not hold up the packet behind it.
func TestSlotDrops(t *testing.T) {
	q, fill := openSlotPair(t)
	for _, p := range badPackets()[devqueue.RxBadHeader] {
		fill(p, 0)
	}
	fill(make([]byte, offload.VirtioLen+13), 0)
	fill(make([]byte, 9000), unix.TP_STATUS_COPY) // the socket has discarded the packet
	fill(make([]byte, offload.VirtioLen+14), 0)
	fs := make([]hal.Frame, 8)
	if n, err := q.Rx(fs); n != 1 || err != nil || len(fs[0].Data) != 14 {
		t.Errorf("Rx = %d, %v, want only the last packet", n, err)
	}
	if bad, runts := q.Dropped(devqueue.RxBadHeader), q.Dropped(devqueue.RxRunt); bad != 3 || runts != 1 {
		t.Errorf("%d bad headers and %d runts are counted, want 3 and 1", bad, runts)
	}
}

func TestSlotsAreReceivedBeforeAnError(t *testing.T) {
	q, fill := openSlotPair(t)
	fill(make([]byte, 100), 0)
	for range 2 {
		fill(make([]byte, 9000), unix.TP_STATUS_COPY)
	}
	q.gone.Store(true)
	fs := make([]hal.Frame, 8)
	if n, err := q.Rx(fs); n != 1 || err != nil {
		t.Errorf("Rx = %d, %v, want the first packet", n, err)
	}
	if _, err := q.Rx(fs); !errors.Is(err, unix.ENODEV) {
		t.Errorf("the next Rx returns %v, want ENODEV", err)
	}
}

func TestSentDrops(t *testing.T) {
	_, tx, kernel := openSocketPair(t)
	netiftest.SentDrops(t, tx, kernel, func() map[string]uint64 {
		return sumStats(nil, []*devqueue.Counters{&tx.Counters}, 0).Drops
	})
}

func TestMisusePanics(t *testing.T) {
	rx, tx, kernel := openSocketPair(t)
	netiftest.MisusePanics(t, rx, tx, kernel, offload.VirtioLen)
	ring := newRingQueue(&interfaceState{ifname: "test0"}, make([]byte, ringBlocks*4096))
	t.Run("release a frame that the ring did not lend", func(t *testing.T) {
		netiftest.Panics(t, func() { ring.Release([]hal.Frame{{}}) })
	})
}
