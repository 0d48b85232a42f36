package netconf_test

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A vf is a device whose MAC address the test changes. Its cable delivers every frame.
type vf struct {
	hal.Device
	isChanged atomic.Bool
}

var assignedMAC = hal.MAC{2, 0, 0, 0, 0, 0x99}

func (v *vf) Info() hal.Info {
	i := v.Device.Info()
	if v.isChanged.Load() {
		i.MAC = assignedMAC
	}
	return i
}

// A host keeps its connections and its lease when its device gets another MAC address.
func TestNewMAC(t *testing.T) { forEachTCP(t, testNewMAC) }

func testNewMAC(t *testing.T, cfg stack.Config) {
	w := newWorld(t, 1)
	dev := &vf{Device: w.dev}
	w.dev = dev
	s := stacktest.NewDHCPServer(w.link(), time.Hour)
	w.open(cfg, stack.Interface{DHCP: true})
	w.until("a lease", time.Minute, w.isReady)
	d := w.connect(stacktest.Leased.String(), "10.0.0.1")
	d.download()

	dev.isChanged.Store(true)
	w.stations = append(w.stations, func(frame []byte) {
		if from := hal.MAC(frame[6:]); from != assignedMAC {
			t.Fatalf("the host has sent a frame from %v", from)
		}
	})
	w.now = w.now.Add(200 * time.Millisecond) // the host polls its devices
	w.settle()
	d.download()
	w.pass(2 * time.Hour)
	if got := hal.MAC(s.Received[len(s.Received)-1].ClientHWAddr); got != assignedMAC {
		t.Errorf("the DHCP client has the MAC address %v", got)
	}
	d.download()
}

// After a change of its MAC address, a host also announces the addresses that it has generated.
func TestNewMACIsAnnounced(t *testing.T) {
	t.Parallel()
	near, far, err := loopback.Pair(loopback.Config{NoGSO: true})
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	rx, _, err := far.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	awaitAdvertisement := func(from hal.MAC, count int) {
		testenv.WaitUntil(t, "the link-local address is announced by "+from.String(), func() bool {
			var frames [16]hal.Frame
			n, _ := rx.Rx(frames[:])
			defer rx.Release(frames[:n])
			for _, f := range frames[:n] {
				p := f.Data
				isAdvertisement := len(p) >= 86 && p[12] == 0x86 && p[20] == 58 && p[54] == 136
				if isAdvertisement && netip.AddrFrom16([16]byte(p[62:])).IsLinkLocalUnicast() && hal.MAC(p[80:]) == from {
					count--
				}
			}
			return count <= 0
		})
	}
	dev := &vf{Device: stacktest.External{Device: near}}
	host(t, stack.Config{}, "vf", dev, "fd77::2/64")
	awaitAdvertisement(near.Info().MAC, 2) // the announcements of the start are over
	dev.isChanged.Store(true)
	awaitAdvertisement(assignedMAC, 1)
}
