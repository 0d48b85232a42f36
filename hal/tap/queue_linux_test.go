package tap

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/internal/tuntap"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// openSocketPair opens a device on one end of a socket pair. The test is the kernel at the other
// end. It can make the device full and send malformed packets, which a TAP's kernel cannot.
func openSocketPair(t *testing.T, header int) (dev *device, kernel *os.File) {
	t.Helper()
	queue, kernel := netiftest.SocketPair(t)
	f := tuntap.Format{Driver: "tap", Name: "test0", MTU: 1500, Header: header}
	if header > 0 {
		f.Offloads = hal.Csum | hal.TSO4 | hal.TSO6 | hal.USO
	}
	dev = &device{Device: tuntap.NewDevice([]int{queue}, f, f.Offloads), mac: hal.MAC{2}}
	t.Cleanup(func() { dev.Close() })
	return dev, kernel
}

// TestPacketWithoutHeader: if the virtio-net header cannot describe a packet, the kernel drops it
// and the read returns EINVAL. Rx counts the drop and receives the next packet. If every read
// returns EINVAL, Rx returns that error. A packet whose write returns EINVAL is dropped and counted, too.
func TestPacketWithoutHeader(t *testing.T) {
	dev, kernel := openSocketPair(t, offload.VirtioLen)
	rx, tx := netiftest.Queues(t, dev)
	fd := rx.(hal.Pollable).FD()
	socket, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket)
	invalid, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC) // EINVAL for every read
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(invalid)
	replaceFD := func(other int) {
		t.Helper()
		if err := unix.Dup3(other, fd, unix.O_CLOEXEC); err != nil {
			t.Fatal(err)
		}
	}
	replaceFD(invalid)
	fs := make([]hal.Frame, 8)
	if n, err := rx.Rx(fs); n != 0 || err != nil {
		t.Errorf("Rx = %d, %v", n, err)
	}
	if n, err := tx.Tx([]hal.Frame{netiftest.Alloc(t, tx, 60)}); n != 1 || err != nil {
		t.Errorf("Tx = %d, %v", n, err)
	}
	replaceFD(socket)
	if _, err := kernel.Write(make([]byte, offload.VirtioLen+60)); err != nil {
		t.Fatal(err)
	}
	if n, err := rx.Rx(fs); n != 1 || err != nil {
		t.Errorf("after that Rx = %d, %v", n, err)
	}
	rx.Release(fs[:1])
	if d := hal.StatsOf(dev).Drops; d["rx-bad-header"] != 1 || d["tx-rejected"] != 1 {
		t.Errorf("the counters are %v, want 1 received packet and 1 sent one", d)
	}
	replaceFD(invalid)
	for i := 0; err == nil && i < 1000; i++ {
		_, err = rx.Rx(fs)
	}
	if !errors.Is(err, unix.EINVAL) {
		t.Errorf("a descriptor that always refuses: %v", err)
	}
	replaceFD(socket)
}

func TestReceivedDrops(t *testing.T) {
	dev, kernel := openSocketPair(t, offload.VirtioLen)
	rx, _ := netiftest.Queues(t, dev)
	good := make([]byte, offload.VirtioLen+60)
	badCsum, unknown, noSize := bytes.Clone(good), bytes.Clone(good), bytes.Clone(good)
	copy(badCsum, "\x01\x00\x00\x00\x00\x00\xff\xff\x10\x00")
	copy(unknown, "\x00\x7f")
	copy(noSize, "\x01\x01")
	for _, p := range [][]byte{badCsum, unknown, noSize, good[:5], good[:offload.VirtioLen+13], make([]byte, 1<<17), good} {
		if _, err := kernel.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	fs := make([]hal.Frame, 8)
	n, err := rx.Rx(fs)
	if n != 1 || err != nil || len(fs[0].Data) != 60 {
		t.Fatalf("Rx = %d, %v, want the one good packet", n, err)
	}
	rx.Release(fs[:n])
	s := hal.StatsOf(dev)
	if s.RxPackets != 1 || s.RxBytes != 60 || s.Drops["rx-bad-header"] != 3 || s.Drops["rx-runt"] != 2 || s.Drops["rx-too-long"] != 1 {
		t.Errorf("%+v", s)
	}
}

// The kernel's MTU may have grown since Open.
func TestReceivesAboveTheMTU(t *testing.T) {
	dev, kernel := openSocketPair(t, 0)
	rx, _ := netiftest.Queues(t, dev)
	const longest = 14 + 4 + 65535
	fs := make([]hal.Frame, 8)
	for _, size := range []int{1514 + 4, 1514 + 5, 9000, 60, longest + 1, longest} {
		frame := make([]byte, size)
		rand.NewChaCha8([32]byte{}).Read(frame)
		if _, err := kernel.Write(frame); err != nil {
			t.Fatal(err)
		}
		n, err := rx.Rx(fs) // the frames stay on loan, so each needs another buffer
		if arrives := n == 1 && bytes.Equal(fs[0].Data, frame); err != nil || arrives != (size <= longest) {
			t.Errorf("%d bytes: Rx = %d, %v", size, n, err)
		}
	}
	if d := hal.StatsOf(dev).Drops; d["rx-too-long"] != 1 {
		t.Errorf("%v", d)
	}
}

func TestBackPressure(t *testing.T) {
	dev, kernel := openSocketPair(t, offload.VirtioLen)
	_, tx := netiftest.Queues(t, dev)
	sent := 0
	var left hal.Frame
	for {
		f := netiftest.Alloc(t, tx, 1000)
		f.Data[0], f.Data[999] = byte(sent), byte(sent)
		n, err := tx.Tx([]hal.Frame{f})
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			left = f // still on loan
			break
		}
		if sent++; sent > 1<<20 {
			t.Fatal("never full")
		}
	}
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.SetWritable(true)
	for i := range sent + 1 {
		if i == sent {
			if err := s.Wait(netiftest.Deadline()); err != nil {
				t.Fatal(err)
			}
			if n, err := tx.Tx([]hal.Frame{left}); n != 1 || err != nil {
				t.Fatalf("Tx when there is room again = %d, %v", n, err)
			}
		}
		b := make([]byte, 2000)
		n, err := kernel.Read(b)
		if err != nil || n != offload.VirtioLen+1000 || b[offload.VirtioLen] != byte(i) || b[n-1] != byte(i) {
			t.Fatalf("packet %d: %d bytes, %v", i, n, err)
		}
	}
	if s := hal.StatsOf(dev); s.TxPackets != uint64(sent)+1 || s.TxBytes != uint64(sent+1)*1000 {
		t.Errorf("%d packets sent, counted %+v", sent+1, s)
	}
}

func TestSentDrops(t *testing.T) {
	dev, kernel := openSocketPair(t, offload.VirtioLen)
	_, tx := netiftest.Queues(t, dev)
	netiftest.SentDrops(t, tx, kernel, func() map[string]uint64 { return hal.StatsOf(dev).Drops })
}

// parcel is a hal.Parcel in two pieces.
type parcel []byte

func (p parcel) Len() int                     { return len(p) }
func (p parcel) Pieces(buf [][]byte) [][]byte { return append(buf, p[:66], p[66:]) }
func (parcel) Release()                       {}

// TestParcelsHaveTheDevicesHeader: an inherited device may have a longer virtio-net header, or none.
func TestParcelsHaveTheDevicesHeader(t *testing.T) {
	for _, header := range []int{0, offload.VirtioLen, offload.VirtioMrgLen, 20} {
		dev, kernel := openSocketPair(t, header)
		_, tx := netiftest.Queues(t, dev)
		p, m := parcel(bytes.Repeat([]byte{0xaa}, 1000)), hal.Meta{}
		if header > 0 {
			p, m = append(p, make([]byte, 60000)...), netiftest.GSOMeta
		}
		fs := make([]hal.Frame, 1)
		if n, err := tx.(hal.Packer).Pack(fs, p); n != 1 || err != nil {
			t.Fatal(n, err)
		}
		fs[0].Meta = m
		if n, err := tx.Tx(fs); n != 1 || err != nil {
			t.Fatal(n, err)
		}
		want := make([]byte, header)
		if header > 0 {
			offload.PutVirtio(want, m)
		}
		got := make([]byte, 1<<17)
		if n, err := kernel.Read(got); err != nil || !bytes.Equal(got[:n], append(want, p...)) {
			t.Errorf("header of %d bytes: sent %d bytes, want %d, or others: %v", header, n, header+len(p), err)
		}
	}
}

func TestMisusePanics(t *testing.T) {
	dev, kernel := openSocketPair(t, 0)
	rx, tx := netiftest.Queues(t, dev)
	netiftest.MisusePanics(t, rx, tx, kernel, 0)
}
