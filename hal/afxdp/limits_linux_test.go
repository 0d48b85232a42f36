package afxdp

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Info reports the mode obtained, whatever was asked for.
func TestInfoReportsObtainedMode(t *testing.T) {
	testenv.FullOnly(t, "a series of devices")
	t.Parallel()
	for _, c := range []struct {
		variant
		mode  string
		chain int
	}{
		{variant{spec: ""}, "native, copy", 1},
		{variant{spec: "?mode=generic"}, "generic, copy", 1},
		{variant{spec: "?copy=zero"}, "native, copy", 1}, // a veth pair copies
		{variant{spec: "?copy=copy&queues=2", queues: 2}, "native, copy", 1},
		{variant{spec: "", mtu: 9000}, "native, copy", 3},
	} {
		t.Run(c.String(), func(t *testing.T) {
			cable := c.cable(t)
			i := cable.open(t, c.spec).Info()
			if i.Driver != "afxdp" || i.Name != "veth0" || i.Mode != c.mode || i.MaxChain != c.chain || !i.SharedMAC ||
				i.MTU != max(c.mtu, 1500) && c.mtu != i.MTU || i.Queues != max(c.queues, 1) || i.MAC == (hal.MAC{}) || i.TxOffloads != hal.Csum {
				t.Errorf("%+v", i)
			}
		})
	}
}

// Locked memory is limited without CAP_IPC_LOCK. A device takes as many frames as fit, unless frames=
// names their number.
func TestLockedMemory(t *testing.T) {
	one, two := variant{}.cable(t), variant{queues: 2}.cable(t)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		t.Fatal(err)
	}
	defer unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit)
	// open checks the mode or the error, and what Inspect reports before.
	open := func(c cable, kib uint64, keys, want, fact string) (dev hal.Device) {
		t.Helper()
		if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: kib << 10, Max: max(limit.Max, kib<<10)}); err != nil {
			t.Fatal(err)
		}
		var facts []hal.Fact
		err := c.near.Do(func() error { // on a thread of its own
			restore, err := withoutIPCLock()
			if err != nil {
				return err
			}
			defer restore()
			spec, _ := hal.ParseSpec("afxdp:veth0" + keys) // Open reports its errors
			facts, _ = inspect(spec)
			dev, err = hal.Open("afxdp:veth0" + keys)
			return err
		})
		got := fmt.Sprint(err)
		if err == nil {
			t.Cleanup(func() { dev.Close() })
			got = dev.Info().Mode + "."
		}
		if !strings.Contains(got, want) || err != nil && (!errors.Is(err, unix.ENOBUFS) || strings.Contains(got, "\n")) {
			t.Fatalf("%d KiB%s: %s, want %q", kib, keys, got, want)
		}
		if !strings.Contains(fmt.Sprint(facts), fact) {
			t.Errorf("%d KiB%s: the facts lack %q: %v", kib, keys, fact, facts)
		}
		return dev
	}
	open(one, 8192, "?frames=8192", "ulimit -l, the capability CAP_IPC_LOCK, or fewer frames: frames=4096", "exceed")
	open(one, 64, "", "512 KiB for frames exceed", "exceed")
	usual := releaseTimeout
	defer func() { releaseTimeout = usual }()
	releaseTimeout = time.Minute // a busy kernel frees memory late
	open(one, 8192, "?frames=256", "native, copy, gso.", "512 KiB, of at most 8192").Close()
	// Each of these needs memory that the device before it has just given up.
	open(one, 8192, "", "4096 frames to fit ulimit -l.", "4096 frames fit").Close()
	open(two, 8192, "", "2048 frames to fit", "2048 frames fit").Close()
	// Another device has a part of the memory.
	open(one, 8192, "?frames=1024", "native, copy, gso.", "2048 KiB")
	releaseTimeout = usual // the next one waits in vain
	open(two, 8192, "", "1024 frames to fit", "8192 KiB")
}

// withoutIPCLock removes a capability from the calling thread.
func withoutIPCLock() (restore func(), err error) {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var was [2]unix.CapUserData
	if err := unix.Capget(&hdr, &was[0]); err != nil {
		return nil, err
	}
	less := was
	less[0].Effective &^= 1 << unix.CAP_IPC_LOCK
	return func() { _ = unix.Capset(&hdr, &was[0]) }, unix.Capset(&hdr, &less[0])
}

// A reader that is too slow loses packets. Every one of them is counted, and the counters
// remain after Close.
func TestSlowReader(t *testing.T) {
	c := variant{}.cable(t)
	dev := c.open(t, "?filter=all&frames=256")
	rx, _ := firstQueue(t, dev)
	far := c.far.PacketSocket(t, "eth0")
	const n = 1000
	before := hal.StatsOf(dev)
	for range n {
		if err := far.Send(broadcast(60)); err != nil {
			t.Fatal(err)
		}
	}
	fs, got := make([]hal.Frame, 32), 0
	testenv.WaitUntil(t, "all are received, or counted", func() bool {
		k, err := rx.Rx(fs)
		if err != nil {
			t.Fatal(err)
		}
		for i := range fs[:k] {
			if d := fs[i].Data; d[12] == 0x88 && d[13] == 0xb5 {
				got++
			}
		}
		rx.Release(fs[:k])
		s := hal.StatsOf(dev)
		lost := s.Drops[rxRingFull] + s.Drops[rxNoBuffer] + s.Drops[rxDropped] - before.Drops[rxRingFull]
		return got > 0 && k == 0 && got+int(lost) >= n
	})
	if got == n {
		t.Error("nothing is lost: the test does not test")
	}
	s := hal.StatsOf(dev)
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
	if after := hal.StatsOf(dev); after.RxPackets != s.RxPackets || after.Drops[rxRingFull] < s.Drops[rxRingFull] {
		t.Errorf("statistics before Close %+v, after it %+v", s, after)
	}
}

// Sending and receiving do not allocate memory.
func TestNoAllocation(t *testing.T) {
	c := variant{}.cable(t)
	dev := c.open(t, "?filter=all")
	rx, tx := firstQueue(t, dev)
	far := c.far.PacketSocket(t, "eth0")
	fs, p := make([]hal.Frame, 32), broadcast(1514)
	if got := testing.AllocsPerRun(200, func() {
		dev.Info() // a turn calls it too
		for range 4 {
			n, err := tx.Alloc(fs, len(p))
			if n != 1 || err != nil {
				t.Fatal(n, err)
			}
			copy(fs[0].Data, p)
			if n, err := tx.Tx(fs[:1]); n != 1 || err != nil {
				t.Fatal(n, err)
			}
		}
		if err := tx.Flush(); err != nil {
			t.Fatal(err)
		}
	}); got > 0 {
		t.Errorf("sending 4 packets allocates %v times", got)
	}
	for range 256 {
		if err := far.Send(p); err != nil {
			t.Fatal(err)
		}
	}
	ring := &dev.(*device).queues[0].rx.ring
	testenv.WaitUntil(t, "the packets are in the ring", func() bool { return ring.ready(256) >= 256 })
	received := 0
	if got := testing.AllocsPerRun(200, func() {
		n, err := rx.Rx(fs)
		if err != nil {
			t.Fatal(err)
		}
		received += n
		rx.Release(fs[:n])
	}); got > 0 || received < 256 {
		t.Errorf("receiving allocates %v times in a burst; %d of 256 packets arrived", got, received)
	}
}

// Pending returns a time while a device is full, and no longer: otherwise the sleeper would
// wake for ever.
func TestPendingUntilNotFull(t *testing.T) {
	c := variant{}.cable(t)
	_, tx := firstQueue(t, c.open(t, "?filter=all&frames=256"))
	fs, lent := make([]hal.Frame, 1), []hal.Frame(nil)
	for {
		n, err := tx.Alloc(fs, 60)
		if err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			break
		}
		flush(t, tx)
		if isPending(tx) {
			t.Fatal("a device that has refused nothing is pending")
		}
		lent = append(lent, fs[0])
	}
	if !isPending(tx) {
		t.Error("a full device is not pending")
	}
	tx.Release(lent)
	flush(t, tx)
	if isPending(tx) {
		t.Error("a device that is not full any more is pending")
	}
}

// A full device that is closed, or whose interface is gone, is not pending any more: otherwise
// the sleeper would wake for ever.
func TestPendingEndsWithDevice(t *testing.T) {
	for name, end := range map[string]func(c cable, dev hal.Device){
		"closed": func(_ cable, dev hal.Device) { dev.Close() },
		"gone": func(c cable, dev hal.Device) {
			c.near.Run("ip", "link", "delete", "veth0")
			linkIs(t, dev, hal.LinkDown)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := variant{}.cable(t)
			dev := c.open(t, "?filter=all&frames=256")
			_, tx := firstQueue(t, dev)
			allocAll(t, tx)
			if !isPending(tx) {
				t.Fatal("a full device is not pending")
			}
			end(c, dev)
			testenv.WaitUntil(t, "the device is not pending", func() bool { return !isPending(tx) })
		})
	}
}

// A full device without carrier waits for the carrier alone, however long that takes.
func TestFullWithoutCarrier(t *testing.T) {
	t.Parallel()
	c := variant{}.cable(t)
	dev := c.open(t, "?filter=all&frames=256")
	_, tx := firstQueue(t, dev)
	s := sleeper(t, dev)
	allocAll(t, tx)
	if !isPending(tx) {
		t.Fatal("a full device is not pending")
	}
	c.far.Run("ip", "link", "set", "eth0", "down")
	linkIs(t, dev, hal.LinkDown)
	flush(t, tx)
	if alloc(t, tx, 60); isPending(tx) {
		t.Error("a full device without carrier is pending")
	}
	c.far.Run("ip", "link", "set", "eth0", "up")
	testenv.WaitUntil(t, "a full device is pending when the carrier is back", func() bool {
		if err := s.Wait(time.Now().Add(testenv.Patience)); err != nil {
			t.Fatal(err)
		}
		alloc(t, tx, 60)
		return isPending(tx)
	})
}

// Frames that are on loan when the device is closed stay readable. Their addresses are free
// when the last of them is released.
func TestLoansOutliveDevice(t *testing.T) {
	c := variant{}.cable(t)
	dev := c.open(t, "?filter=all&frames=256")
	rx, tx := firstQueue(t, dev)
	far := c.far.PacketSocket(t, "eth0")
	if err := far.Send(broadcast(60)); err != nil {
		t.Fatal(err)
	}
	in, out := make([]hal.Frame, 32), make([]hal.Frame, 1)
	n := 0
	testenv.WaitUntil(t, "a packet arrives", func() (ok bool) {
		var err error
		if n, err = rx.Rx(in); err != nil {
			t.Fatal(err)
		}
		return n > 0
	})
	if k, err := tx.Alloc(out, 60); k != 1 || err != nil {
		t.Fatal(k, err)
	}
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
	mem := dev.(*device).mem
	for _, f := range append(in[:n:n], out...) {
		for i := range f.Data {
			f.Data[i]++ // if the memory were unmapped, this would fault
		}
	}
	tx.Release(out)
	tx.Release(out)
	if mem.mem == nil {
		t.Fatal("memory is unmapped while a frame is on loan")
	}
	for i := range in[:n] {
		rx.Release(in[i : i+1])
	}
	if mem.mem != nil {
		t.Error("memory stays mapped when no frame is on loan any more")
	}
}

// The rx queue reports how the sleeper should wait.
func TestModeration(t *testing.T) {
	c := variant{}.cable(t)
	for keys, want := range map[string]time.Duration{
		"?wait=poll": 0, "?wait=busy-poll": -1, "?wait=coalesce": defaultDelay, "?wait=coalesce:200us": 200 * time.Microsecond, "?wait=spin": -1,
	} {
		dev := c.open(t, keys)
		rx, _ := firstQueue(t, dev)
		if m, ok := hal.As[hal.Moderated](rx); !ok || m.Moderation() != want {
			t.Errorf("%s: %v, want %v", keys, m.Moderation(), want)
		}
		if err := dev.Close(); err != nil {
			t.Error(err)
		}
	}
}

// A loan may end in the middle of Close: after the queues were closed and before the open loans
// are counted. It is not counted, and the memory of the others stays.
func TestLoanEndsDuringClose(t *testing.T) {
	k := newFakeKernel(t, minFrames, 1500)
	mem, err := newUMEM(unix.Getpagesize())
	if err != nil {
		t.Fatal(err)
	}
	k.tx.mem = mem
	var fs [3]hal.Frame
	for i := range fs {
		if n, err := k.tx.Alloc(fs[i:], 60); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
	k.tx.descriptor.Retire()
	k.tx.Release(fs[:1])
	if err := mem.free(k.tx.onLoan()); err != nil {
		t.Fatal(err)
	}
	k.tx.Release(fs[1:2])
	if mem.mem == nil {
		t.Fatal("memory is unmapped while a frame is on loan")
	}
	k.tx.Release(fs[2:])
	if mem.mem != nil {
		t.Error("memory stays mapped when no frame is on loan any more")
	}
}

// A queue lends as many frames as Info reports, whether they come from the ring or are copies.
func TestLoansAsReported(t *testing.T) {
	ours := ether(kernelMAC, iphdr.EtherIPv4, ip4("10.0.0.2", iphdr.UDP, ports(53)...)...)
	shared := ether(hal.Broadcast, iphdr.EtherARP, arp(2, "10.0.0.9")...) // an announcement
	for name, frames := range map[string][][]byte{"ring": {ours}, "copies": {shared}, "both": {ours, shared}} {
		t.Run(name, func(t *testing.T) {
			c := sharedCable(t)
			dev := c.open(t, "?frames=256")
			if err := hal.SetLocal(dev, mine); err != nil {
				t.Fatal(err)
			}
			rx, _ := firstQueue(t, dev)
			far := c.far.PacketSocket(t, "eth0")
			fs, held, limit := make([]hal.Frame, 32), 0, dev.Info().Loans
			receive := func() int {
				for _, f := range frames {
					if err := far.Send(f); err != nil {
						t.Fatal(err)
					}
				}
				n, err := rx.Rx(fs)
				if err != nil {
					t.Fatal(err)
				}
				return n
			}
			for end := time.Now().Add(testenv.Patience); held < limit && time.Now().Before(end); {
				held += receive()
			}
			for range 2 * packetSocketEvery {
				held += receive()
			}
			if held != limit {
				t.Errorf("%d frames are on loan, Info.Loans is %d", held, limit)
			}
		})
	}
}

// The kernel counts a packet without a free buffer twice if it copies, and once with zero-copy.
func TestDropsOfKernel(t *testing.T) {
	s := unix.XDPStatistics{Rx_dropped: 5, Rx_fill_ring_empty_descs: 3}
	for zero, want := range map[bool]uint64{false: 2, true: 5} {
		if k := dropsOf(s, zero); k.dropped != want || k.noBuffer != 3 {
			t.Errorf("zero-copy %t: %+v, want %d dropped", zero, k, want)
		}
	}
}

// With zero-copy a card fills its receive ring with our buffers, so there are enough of them.
func TestFramesFillTheCard(t *testing.T) {
	for _, c := range []struct {
		copying             string
		features            xdpFeatures
		slots, frames, want int
	}{
		{"zero", xdpZeroCopy, 256, 256, 512},
		{"zero", xdpUnknown, 256, 256, 512},
		{"zero", xdpZeroCopy, 192, 256, 256},
		{"zero", xdpZeroCopy, 0, 256, 256},
		{"zero", xdpZeroCopy, 1024, 0, defaultFrames},
		{"zero", xdpZeroCopy, 8192, 0, 2 * defaultFrames},
		{"zero", xdpNative, 256, 256, 256},
		{"", xdpZeroCopy, 256, 256, 256},
	} {
		i := &iface{xdp: c.features, rxSlots: c.slots}
		if got := i.frames(Config{Copy: c.copying, Frames: c.frames}); got != c.want {
			t.Errorf("%+v: %d frames", c, got)
		}
	}
	// The remedy for too little locked memory names no number that would be raised again.
	i := &iface{xdp: xdpZeroCopy, rxSlots: 256, queues: 1}
	for frames, remedy := range map[int]bool{512: false, 1024: true} {
		err := i.errLocked(Config{Copy: "zero", Frames: frames}, unix.ENOBUFS)
		if strings.Contains(err.Error(), "frames=512") != remedy || !strings.HasPrefix(err.Error(), fmt.Sprint(2*frames, " KiB ")) {
			t.Errorf("frames=%d: %v", frames, err)
		}
	}
}
