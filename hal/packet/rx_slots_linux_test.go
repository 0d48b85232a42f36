package packet

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// openOnCable opens a device on a new cable, and returns it with the cable's other end. Packets arrive in
// the order in which that end sends them.
func openOnCable(t *testing.T, c Config) (hal.Device, *netlab.PacketSocket) {
	t.Helper()
	lab, ours, theirs := hosts(t)
	lab.Veth(netlab.Port{NS: ours, Name: "veth0"}, netlab.Port{NS: theirs, Name: "veth0"})
	ours.InOrder("veth0")
	c.Name, c.NetNS = "veth0", ours.Path()
	dev, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() })
	return dev, theirs.PacketSocket(t, "veth0")
}

// sendNumbered sends a packet that ends with a number. Above the MTU, it is a GSO packet.
func sendNumbered(t *testing.T, far *netlab.PacketSocket, to hal.MAC, size, number int) {
	t.Helper()
	var meta hal.Meta
	if size > 1514 {
		meta = netiftest.GSOMeta
	}
	packet := netiftest.PacketFor(to, size, meta)
	binary.BigEndian.PutUint32(packet[size-4:], uint32(number))
	if err := far.SendMeta(packet, meta); err != nil {
		t.Fatal(err)
	}
}

// wantNumbered receives the packets with the numbers from first on, which must have the given sizes.
func wantNumbered(t *testing.T, dev hal.Device, first int, sizes []int) {
	t.Helper()
	mac := dev.Info().MAC
	for i, p := range receiveOf(t, dev, len(sizes), func(p []byte) bool { return hal.MAC(p) == mac }) {
		number := int(binary.BigEndian.Uint32(p[len(p)-4:]))
		if number != first+i || len(p)-1 != sizes[i] {
			t.Fatalf("packet %d of %d bytes, want packet %d of %d bytes", number, len(p)-1, first+i, sizes[i])
		}
	}
}

// Packets in slots and packets in the socket keep their order while the ring wraps, and a frame that stays
// on loan does not stop the ring.
func TestSlotsKeepOrder(t *testing.T) {
	t.Run("narrow", func(t *testing.T) { checkOrder(t, Config{slotBytes: 2 * slotBlock}) })
	t.Run("wide", func(t *testing.T) { checkOrder(t, Config{slotBytes: 2 * slotBlock, bufferLimit: 208 << 10}) })
}

func checkOrder(t *testing.T, c Config) {
	dev, far := openOnCable(t, c)
	mac := dev.Info().MAC
	rx, _ := netiftest.Queues(t, dev)
	sendNumbered(t, far, mac, 60, 0)
	testenv.WaitUntil(t, "packet 0 is on loan", func() bool {
		fs := make([]hal.Frame, 1)
		n, _ := rx.Rx(fs)
		return n == 1 && hal.MAC(fs[0].Data) == mac // the far kernel's multicasts may come first
	})
	sizes := []int{60, 1514, 1524, 1525, 9000, 9000, 9000, 61, 65000, 1514, 3000, 3124, 3125}
	for round := range 30 {
		first := 1 + round*len(sizes)
		for i, size := range sizes {
			sendNumbered(t, far, mac, size, first+i)
		}
		wantNumbered(t, dev, first, sizes)
	}
}

// The ring holds a request of two full segments from each of 10,000 connections, however small the socket's buffer is.
func TestSlotsHoldManyRequests(t *testing.T) {
	dev, far := openOnCable(t, Config{bufferLimit: 4096})
	mac := dev.Info().MAC
	sizes := make([]int, 10000)
	for i := range sizes {
		sizes[i] = 66 + 2*1448
		sendNumbered(t, far, mac, sizes[i], i)
	}
	wantNumbered(t, dev, 0, sizes)
}

func TestSlotsAreBounded(t *testing.T) {
	for queues := 1; queues <= maxQueues; queues++ {
		for _, buffer := range []int{208 << 10, receiveBuffer} {
			if size := layoutFor(queues, buffer).bytes; size*queues > 32<<20 || size < 2*slotBlock {
				t.Errorf("each of %d queues has a ring of %d bytes", queues, size)
			}
		}
	}
}

func TestRefusedRingIsReported(t *testing.T) {
	dev, far := openOnCable(t, Config{slotBytes: slotBlock + 1}) // the kernel allocates that ring, but does not map it
	info := dev.Info()
	if !strings.Contains(info.Warning, "no receive ring") {
		t.Errorf("the warning is %q", info.Warning)
	}
	sendNumbered(t, far, info.MAC, 60, 0)
	wantNumbered(t, dev, 0, []int{60})
}

func TestRingOffMapsNothing(t *testing.T) {
	ours, _ := cable(t)
	rx, _ := netiftest.Queues(t, netiftest.Open(t, ours, "packet:veth0?ring=off"))
	if _, isPlain := rx.(*rxQueue); !isPlain {
		t.Errorf("the queue is a %T", rx)
	}
}
