package tap

import (
	"errors"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestInterfaceDown(t *testing.T) {
	ns := namespace(t)
	dev := netiftest.Open(t, ns, "tap:rt0")
	rx, tx := netiftest.Queues(t, dev)
	ns.Run("ip", "link", "set", "rt0", "down")
	for range 3 {
		if err := netiftest.SendOne(t, tx); err != nil {
			t.Errorf("Tx while the interface is down: %v", err)
		}
	}
	if d := hal.StatsOf(dev).Drops["tx-link-down"]; d != 3 {
		t.Errorf("%d packets counted as lost, want 3", d)
	}
	fs := make([]hal.Frame, 32)
	n, err := rx.Rx(fs)
	if err != nil {
		t.Errorf("Rx while the interface is down: %v", err)
	}
	rx.Release(fs[:n])

	ns.Run("ip", "link", "set", "rt0", "up")
	far := ns.PacketSocket(t, "rt0")
	if err := netiftest.SendOne(t, tx); err != nil {
		t.Error(err)
	}
	if _, err := far.Recv(testenv.Patience); err != nil {
		t.Errorf("nothing arrives after the interface came up again: %v", err)
	}
}

// TestInterfaceDeleted deletes an interface while a goroutine waits for packets.
func TestInterfaceDeleted(t *testing.T) {
	ns := namespace(t)
	dev := netiftest.Open(t, ns, "tap:rt0?queues=2")
	rx, tx := netiftest.Queues(t, dev)
	s, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	gone := make(chan error, 1)
	go func() { gone <- netiftest.ReceiveUntilError(rx, s) }()
	ns.Run("ip", "link", "del", "rt0")
	for what, err := range map[string]error{"Rx": <-gone, "Tx": netiftest.SendOne(t, tx)} {
		if !errors.Is(err, unix.ENODEV) || !strings.Contains(err.Error(), "rt0 is gone") {
			t.Errorf("%s: %v, want ENODEV with the interface's name", what, err)
		}
	}
	if s := dev.Info().Link; s != hal.LinkDown {
		t.Errorf("link is %v", s)
	}
	if err := dev.Close(); err != nil {
		t.Error(err)
	}
	if err := netiftest.Open(t, ns, "tap:rt0").Close(); err != nil { // as the error advises
		t.Error(err)
	}
}

// TestFullQueueIsCounted overflows the kernel's queue.
func TestFullQueueIsCounted(t *testing.T) {
	ns := namespace(t)
	dev := netiftest.Open(t, ns, "tap:rt0")
	rx, _ := netiftest.Queues(t, dev)
	ns.Run("ip", "link", "set", "rt0", "txqueuelen", "10")
	far := ns.PacketSocket(t, "rt0")
	for range 2000 {
		if err := far.Send(netiftest.Packet(hal.Broadcast, 60)); err != nil && !errors.Is(err, unix.ENOBUFS) {
			t.Fatal(err)
		}
	}
	lost := hal.StatsOf(dev).Drops["rx-queue-full"]
	if lost == 0 {
		t.Error("2000 packets into a queue of 10, and none is counted as lost")
	}
	receiveAll(t, rx)
	got := hal.StatsOf(dev).RxPackets
	if got == 0 || got+lost < 2000 {
		t.Errorf("of 2000 packets %d were received and %d lost", got, lost)
	}
	dev.Close()
	if after := hal.StatsOf(dev); after.Drops["rx-queue-full"] < lost || after.RxPackets != got {
		t.Errorf("Close forgets: %+v", after)
	}
}

// receiveAll receives until Rx returns no packet.
func receiveAll(t *testing.T, rx hal.RxQueue) {
	t.Helper()
	fs := make([]hal.Frame, 32)
	for n := -1; n != 0; {
		var err error
		if n, err = rx.Rx(fs); err != nil {
			t.Fatal(err)
		}
		rx.Release(fs[:n])
	}
}

// TestQueueHasRoomForTwoThousandPackets: the kernel's queue holds two packets for each of a thousand
// connections.
func TestQueueHasRoomForTwoThousandPackets(t *testing.T) {
	const packets = 2000
	ns := namespace(t)
	dev := netiftest.Open(t, ns, "tap:rt0")
	rx, _ := netiftest.Queues(t, dev)
	far := ns.PacketSocket(t, "rt0")
	for range packets {
		if err := far.Send(netiftest.Packet(hal.Broadcast, 60)); err != nil {
			t.Fatal(err)
		}
	}
	receiveAll(t, rx)
	if s := hal.StatsOf(dev); s.RxPackets < packets || s.Drops["rx-queue-full"] != 0 {
		t.Errorf("of %d packets %d were received, %d lost", packets, s.RxPackets, s.Drops["rx-queue-full"])
	}
}

func TestNoAllocation(t *testing.T) {
	for _, spec := range []string{"tap:rt0", "tap:rt0?vnet=off"} {
		ns := namespace(t)
		dev := netiftest.Open(t, ns, spec)
		rx, tx := netiftest.Queues(t, dev)
		far := ns.PacketSocket(t, "rt0")
		fs := make([]hal.Frame, 32)
		packet := netiftest.Packet(hal.Broadcast, 60)
		received := 0
		if got := testing.AllocsPerRun(100, func() {
			dev.Info() // a turn calls it too
			n, err := tx.Alloc(fs, len(packet))
			if n != 1 || err != nil {
				t.Fatal(n, err)
			}
			copy(fs[0].Data, packet)
			if n, err = tx.Tx(fs[:n]); n != 1 || err != nil {
				t.Fatal(n, err)
			}
		}); got != 0 {
			t.Errorf("%s: sending a packet allocates %v times", spec, got)
		}
		for range 200 {
			if err := far.Send(packet); err != nil {
				t.Fatal(err)
			}
		}
		if got := testing.AllocsPerRun(100, func() {
			n, err := rx.Rx(fs[:1])
			if err != nil {
				t.Fatal(err)
			}
			received += n
			rx.Release(fs[:n])
		}); got != 0 || received == 0 {
			t.Errorf("%s: receiving %d packets allocates %v times each", spec, received, got)
		}
	}
}
