package packet

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestFullQueueIsCounted overflows the kernel's queue.
func TestFullQueueIsCounted(t *testing.T) {
	testenv.FullOnly(t, "floods of 16,000 packets")
	for _, spec := range modes {
		t.Run(spec, func(t *testing.T) {
			ours, theirs := cable(t)
			dev := netiftest.Open(t, ours, spec)
			far := theirs.PacketSocket(t, "veth0")
			const n = 16000
			packet := netiftest.Packet(dev.Info().MAC, 1514)
			for sent := 0; sent < n; {
				if err := far.Send(packet); err == nil {
					sent++
				} else if !errors.Is(err, unix.ENOBUFS) {
					t.Fatal(err)
				}
			}
			var lost uint64
			testenv.WaitUntil(t, "24 MB overflow a queue of at most 16 MiB", func() bool {
				lost = hal.StatsOf(dev).Drops["rx-queue-full"]
				return lost > 0
			})
			if again := hal.StatsOf(dev).Drops["rx-queue-full"]; again < lost {
				t.Errorf("%d lost, and then %d", lost, again)
			}
			var got uint64
			testenv.WaitUntil(t, "each packet is counted as received or as lost", func() bool {
				for rxAll(t, dev, func(byte, []byte) {}) > 0 {
				}
				stats := hal.StatsOf(dev)
				got, lost = stats.RxPackets, stats.Drops["rx-queue-full"]
				return got > 0 && got+lost >= n
			})
			dev.Close()
			if after := hal.StatsOf(dev); after.Drops["rx-queue-full"] < lost || after.RxPackets != got {
				t.Errorf("Close forgets: %+v", after)
			}
		})
	}
}

// TestTruncated uses a ring whose blocks are shorter than a packet.
func TestTruncated(t *testing.T) {
	blockSize := max(8192, os.Getpagesize())
	if blockSize >= 64<<10 {
		t.Skip("a block has at least one page, and the test's packet cannot exceed a page of this size")
	}
	ours, theirs := cable(t)
	dev, err := Open(Config{Name: "veth0", Ring: true, NetNS: ours.Path(), blockSize: blockSize})
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	far := theirs.PacketSocket(t, "veth0")
	gso := netiftest.PacketFor(dev.Info().MAC, 66+(blockSize/1448+5)*1448, netiftest.GSOMeta)
	for range 3 {
		if err := far.SendMeta(gso, netiftest.GSOMeta); err != nil {
			t.Fatal(err)
		}
	}
	if err := far.Send(netiftest.Packet(dev.Info().MAC, 1000)); err != nil {
		t.Fatal(err)
	}
	got := receive(t, dev, 1)
	if len(got[0]) != 1+1000 {
		t.Errorf("%d bytes", len(got[0]))
	}
	if d := hal.StatsOf(dev).Drops; d["rx-too-long"] != 3 {
		t.Errorf("%v", d)
	}
	if warning := dev.Info().Warning; warning != ringTooShort {
		t.Errorf("the warning is %q", warning)
	}
}

// A receive buffer that the kernel has limited causes a warning, but only after it has overflowed.
func TestWarnsOfLimitedBuffer(t *testing.T) {
	for _, noRing := range []bool{false, true} {
		dev, far := openOnCable(t, Config{noRing: noRing, bufferLimit: 208 << 10})
		info := dev.Info()
		if info.Warning != "" {
			t.Errorf("before any loss: %s", info.Warning)
		}
		for i := range 20 {
			sendNumbered(t, far, info.MAC, 60000, i)
		}
		testenv.WaitUntil(t, "the warning names the limit and the remedy", func() bool {
			rxAll(t, dev, func(byte, []byte) {})
			return strings.Contains(dev.Info().Warning, "208 KiB: sysctl -w net.core.rmem_max=8388608")
		})
		if hal.StatsOf(dev).Drops["rx-queue-full"] == 0 {
			t.Error("the check for the warning has consumed the count of drops")
		}
	}
}

// TestMTUChanges changes the interface's MTU while the device is open. Packets that are too long for it
// now are counted, and longer packets than before are received.
func TestMTUChanges(t *testing.T) {
	ours, theirs := cable(t)
	dev := netiftest.Open(t, ours, "packet:veth0")
	_, tx := netiftest.Queues(t, dev)
	ours.Run("ip", "link", "set", "veth0", "mtu", "1300")
	f := netiftest.Alloc(t, tx, 1400)
	copy(f.Data, netiftest.Packet(hal.Broadcast, 1400))
	if n, err := tx.Tx([]hal.Frame{f}); n != 1 || err != nil {
		t.Errorf("Tx = %d, %v", n, err)
	}
	if d := hal.StatsOf(dev).Drops["tx-too-long"]; d != 1 {
		t.Errorf("%d packets counted as too long, want 1", d)
	}
	ours.Run("ip", "link", "set", "veth0", "mtu", "4000")
	theirs.Run("ip", "link", "set", "veth0", "mtu", "4000")
	if err := theirs.PacketSocket(t, "veth0").Send(netiftest.Packet(dev.Info().MAC, 3999)); err != nil {
		t.Fatal(err)
	}
	if got := receive(t, dev, 1); len(got[0]) != 1+3999 {
		t.Errorf("received %d bytes", len(got[0])-1)
	}
}

// TestMTUFollowed: after the interface's MTU has changed, Wait returns and Info has the new MTU.
func TestMTUFollowed(t *testing.T) {
	for _, spec := range modes {
		ours, theirs := cable(t)
		theirs.Run("ip", "link", "set", "veth0", "mtu", "4000")
		dev := netiftest.Open(t, ours, spec)
		s, err := hal.NewSleeper(dev)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		rx, tx := netiftest.Queues(t, dev)
		for _, mtu := range []int{1300, 4000} {
			ours.Run("ip", "link", "set", "veth0", "mtu", fmt.Sprint(mtu))
			for fs, end := make([]hal.Frame, 32), netiftest.Deadline(); dev.Info().MTU != mtu; {
				n, err := rx.Rx(fs)
				if rx.Release(fs[:n]); err == nil && n == 0 {
					err = s.Wait(end)
				}
				if err != nil || time.Now().After(end) {
					t.Fatalf("%s: the MTU is %d, want %d: %v", spec, dev.Info().MTU, mtu, err)
				}
			}
			f := netiftest.Alloc(t, tx, hal.EthernetHeaderLen+mtu)
			copy(f.Data, netiftest.Packet(hal.Broadcast, len(f.Data)))
			if n, err := tx.Tx([]hal.Frame{f}); n != 1 || err != nil {
				t.Errorf("Tx = %d, %v", n, err)
			}
			if s := hal.StatsOf(dev); s.Drops["tx-too-long"] != 0 {
				t.Errorf("%s: packets of %d bytes are lost: %v", spec, mtu, s.Drops)
			}
		}
	}
}

// TestAddressChanges changes the interface's MAC address, as a bridge does by itself. Packets to our
// address are received as before.
func TestAddressChanges(t *testing.T) {
	for _, spec := range []string{"packet:br0", "packet:br0?ring=on"} {
		ours, theirs := cable(t)
		ours.Run("ip", "link", "add", "br0", "address", "02:00:00:00:00:66", "type", "bridge")
		ours.Run("ip", "link", "set", "veth0", "master", "br0")
		ours.Run("ip", "link", "set", "br0", "up")
		dev := netiftest.Open(t, ours, spec)
		mac := dev.Info().MAC
		ours.Run("ip", "link", "set", "br0", "address", "02:00:00:00:00:77")
		far := theirs.PacketSocket(t, "veth0")
		for end := netiftest.Deadline(); dev.Info().SharedMAC; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("the device has not noticed")
			}
		}
		// A bridge receives for a second address by becoming promiscuous. Newer kernels do that a moment after the call.
		testenv.WaitUntil(t, "the bridge is promiscuous", func() bool {
			return strings.Contains(ours.Run("ip", "-d", "link", "show", "br0"), "promiscuity 1")
		})
		if err := far.Send(netiftest.Packet(mac, 60)); err != nil {
			t.Fatal(err)
		}
		receive(t, dev, 1)
		if got := dev.Info().MAC; got != mac {
			t.Errorf("our address is %v, and was %v", got, mac)
		}
	}
}

// TestAddressLost changes the MAC address of an interface that receives for one address only. The
// device fails with an error, since it would never receive a packet again.
func TestAddressLost(t *testing.T) {
	ours, _ := cable(t)
	ours.Run("ip", "link", "add", "m0", "link", "veth0", "type", "macvlan", "mode", "bridge")
	ours.Run("ip", "link", "set", "m0", "up")
	dev := netiftest.Open(t, ours, "packet:m0")
	rx, _ := netiftest.Queues(t, dev)
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ours.Run("ip", "link", "set", "m0", "address", "02:00:00:00:00:77")
	err = netiftest.ReceiveUntilError(rx, s)
	if !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Errorf("%v, want an error that names the address", err)
	}
}

// TestBackPressure sends faster than the interface does. No packet is lost, and Wait returns when the
// device is writable again.
func TestBackPressure(t *testing.T) {
	ours, theirs := cable(t)
	theirs.InOrder("veth0")
	// 16 KiB of tokens at first, then 2 MB/s, and a queue that is long enough for all.
	ours.Run("tc", "qdisc", "add", "dev", "veth0", "root", "tbf", "rate", "16mbit", "burst", "16k", "limit", "4m")
	dev := netiftest.Open(t, ours, "packet:veth0")
	rx, tx := netiftest.Queues(t, dev)
	far := theirs.PacketSocket(t, "veth0")
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	fs := make([]hal.Frame, 32)
	const n = 600
	full := 0
	for i := 0; i < n; {
		f := netiftest.Alloc(t, tx, 1000)
		copy(f.Data, netiftest.Packet(hal.Broadcast, 1000))
		f.Data[20], f.Data[21] = byte(i), byte(i>>8)
		k, err := tx.Tx([]hal.Frame{f})
		if err != nil {
			t.Fatal(err)
		}
		if i += k; k == 0 {
			full++
			tx.Release([]hal.Frame{f})
			s.SetWritable(true)
			if err := s.Wait(netiftest.Deadline()); err != nil {
				t.Fatal(err)
			}
			for k := 1; k > 0; { // packets that the kernels send by themselves
				if k, err = rx.Rx(fs); err != nil {
					t.Fatal(err)
				}
				rx.Release(fs[:k])
			}
		}
	}
	if full == 0 {
		t.Error("never full")
	}
	if full > n {
		t.Errorf("full %d times: woken for nothing", full)
	}
	for i := 0; i < n; {
		p, err := far.Recv(testenv.Patience)
		if err != nil {
			t.Fatalf("packet %d: %v; %+v", i, err, hal.StatsOf(dev))
		}
		if len(p) == 1000 && bytes.Equal(p[12:14], []byte("\x88\xb5")) {
			if got := int(p[20]) | int(p[21])<<8; got != i {
				t.Fatalf("packet %d, want packet %d", got, i)
			}
			i++
		}
	}
}
