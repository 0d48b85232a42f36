package packet

import (
	"encoding/binary"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// openOnTAP opens a device on a new TAP. Its default ring has 80 slots. The device has received a packet when send
// returns, which takes a virtio-net header and the packet.
func openOnTAP(t *testing.T, c Config) (dev *device, send func([]byte)) {
	t.Helper()
	_, ns, _ := hosts(t)
	var tap *os.File
	testenv.Need(t, "tap", ns.Do(func() (err error) {
		if tap, err = os.OpenFile("/dev/net/tun", os.O_RDWR, 0); err != nil {
			return err
		}
		t.Cleanup(func() { tap.Close() })
		request, _ := unix.NewIfreq("tap0")
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
		return unix.IoctlIfreq(int(tap.Fd()), unix.TUNSETIFF, request)
	}))
	ns.Run("ip", "link", "set", "tap0", "up")
	c.Name, c.NetNS, c.slotBytes = "tap0", ns.Path(), 2*slotBlock
	opened, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	return opened.(*device), func(packet []byte) {
		if _, err := tap.Write(packet); err != nil {
			t.Fatal(err)
		}
	}
}

func plainPacket(to hal.MAC) []byte {
	return append(make([]byte, offload.VirtioLen), netiftest.Packet(to, 100)...)
}

// ufoPacket returns a datagram that the kernel is to fragment (UFO), as old virtual machines send it. The kernel
// accepts that virtio-net header, but does not write one.
func ufoPacket(to hal.MAC) []byte {
	const size, protocolAt, udpAt = 4000, 23, 34
	header := make([]byte, offload.VirtioLen)
	header[0] = unix.VIRTIO_NET_HDR_F_NEEDS_CSUM
	header[1] = unix.VIRTIO_NET_HDR_GSO_UDP
	for i, field := range []uint16{udpAt + 8, 1480, udpAt, 6} { // hdr_len, gso_size, csum_start, csum_offset
		binary.NativeEndian.PutUint16(header[2+2*i:], field)
	}
	packet := netiftest.PacketFor(to, size, netiftest.GSOMeta)
	packet[protocolAt] = unix.IPPROTO_UDP
	binary.BigEndian.PutUint16(packet[udpAt+4:], size-udpAt)
	return append(header, packet...)
}

// The newest kernels drop only the one packet, and do not stall. So .ci/lab/lab also runs this test on old kernels.
func TestStalledRingIsReplaced(t *testing.T) {
	t.Parallel()
	dev, send := openOnTAP(t, Config{})
	dev.stallCheck.Stop()
	dev.checkRings() // finds nothing, and schedules the next check
	send(ufoPacket(dev.mac))
	testenv.WaitUntil(t, "the warning reports a new ring", func() bool { return strings.Contains(dev.Info().Warning, "was replaced") })
	send(plainPacket(dev.mac))
	dev.checkRings() // must keep the new ring
	if got := receive(t, dev, 1); len(got[0]) != 1+100 {
		t.Errorf("received %d bytes", len(got[0]))
	}
}

// Without a ring, only the packet is lost that would stall the ring.
func TestRingOffDropsOnlyTheUFOPacket(t *testing.T) {
	dev, send := openOnTAP(t, Config{noRing: true})
	send(ufoPacket(dev.mac))
	send(plainPacket(dev.mac))
	receive(t, dev, 1)
	if drops := dev.Stats().Drops; drops["rx-bad-header"] != 1 {
		t.Errorf("the device counts the drops %v", drops)
	}
}

// If the kernel refuses a new ring, the receiver wakes up and gets an error with the remedy.
func TestRingThatCannotBeReplaced(t *testing.T) {
	dev, send := openOnTAP(t, Config{})
	q := dev.queues[0].rx.(*slotQueue)
	var isNotified atomic.Bool
	q.Notify(func() { isNotified.Store(true) })
	q.Lock()
	q.ring.bytes++ // the kernel allocates that ring, but does not map it
	q.Unlock()
	send(ufoPacket(dev.mac))
	dev.checkRings()
	testenv.WaitUntil(t, "the receiver is notified", isNotified.Load)
	ready, _ := q.Look()
	if _, err := q.Rx(make([]hal.Frame, 1)); !ready || err == nil || !strings.Contains(err.Error(), "ring=off") {
		t.Errorf("Look returns %t, and Rx returns %v", ready, err)
	}
	if err := dev.Close(); err != nil {
		t.Error(err)
	}
	dev.checkRings() // the timer may have fired just before Close
	if dev.stallCheck.Stop() {
		t.Error("the checks go on after Close")
	}
}

// A ring that is full drops packets too, and may be empty by the time of the check.
func TestFullRingIsNotReplaced(t *testing.T) {
	dev, send := openOnTAP(t, Config{})
	for range 100 {
		send(plainPacket(dev.mac))
	}
	dev.checkRings()
	send(plainPacket(dev.mac))
	receive(t, dev, 80)
	dev.checkRings()
	for range 100 { // this time the ring fills and empties between two checks
		send(plainPacket(dev.mac))
	}
	receive(t, dev, 80)
	dev.checkRings()
	dev.checkRings() // of an idle ring
	if warning := dev.Info().Warning; warning != "" {
		t.Error(warning)
	}
}

// After a failed replacement, the ring's addresses may belong to other memory of the process.
func TestFailedRingIsUnmappedOnce(t *testing.T) {
	mapAt := func(hint unsafe.Pointer) []byte {
		p, err := unix.MmapPtr(-1, 0, hint, slotBlock, unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
		if err != nil {
			t.Fatal(err)
		}
		return unsafe.Slice((*byte)(p), slotBlock)
	}
	ring := slotRing{mem: mapAt(nil)}
	address := unsafe.Pointer(&ring.mem[0])
	if ring.replace(-1) == nil {
		t.Fatal("the ring was replaced without a socket")
	}
	other := mapAt(address)
	defer unmapRing(other)
	if err := ring.unmap(); err != nil {
		t.Error(err)
	}
	if err := unix.Madvise(other, unix.MADV_NORMAL); err != nil {
		t.Errorf("the other memory is no longer mapped: %v", err)
	}
}
