package stack

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// A meteredDevice sends only as many frames as the test allows.
type meteredDevice struct {
	hal.Device
	hal.TxQueue
	allowed int
}

func (d *meteredDevice) Queue(i int) (rx hal.RxQueue, _ hal.TxQueue, err error) {
	rx, d.TxQueue, err = d.Device.Queue(i)
	return rx, d, err
}

func (d *meteredDevice) Alloc(frames []hal.Frame, size int) (int, error) {
	if d.allowed == 0 {
		return 0, nil
	}
	d.allowed--
	return d.TxQueue.Alloc(frames, size)
}

// A router receives twice as many packets as its link can send. Its own TCP connection still sends, and does not starve the
// forwarded packets either.
func TestForwardingSharesTheDevice(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		w := newWorldOn(t, 1, loopback.Config{NoGSO: true})
		link := &meteredDevice{Device: w.dev, allowed: 100}
		w.dev, cfg.Forward, cfg.Limits.Backlog = link, true, 1<<20
		c := w.newPeer(cfg, "IPv4")
		c.listen()
		c.connect()

		// The packets are sent back to the peer's MAC address, which the host knows.
		from, to := netip.MustParseAddrPort("10.0.0.9:1"), netip.AddrPortFrom(c.peerAddr.Addr(), 2)
		flood, forwarded := ether(w.mac(), c.mac, 0x0800, udp4(from, to, make([]byte, 1400))), 0
		w.stations = append(w.stations, func(frame []byte) {
			if h, _ := offload.Parse(frame); h.Src == from.Addr() {
				forwarded++
			}
		})
		sendFrames := func(n int) {
			for range n {
				w.send(flood)
				w.send(flood)
				link.allowed = 1
				w.pass(time.Millisecond)
			}
		}
		sendFrames(1000)
		if drops := w.h.Stats().Interfaces[0].Drops; drops["tx-backlog-full"] == 0 {
			t.Fatalf("the backlog is not full: %v", drops)
		}

		const frames = 600
		forwarded = 0
		write(w.h, c.s, make([]byte, 1<<20))
		sendFrames(frames)
		if own := int(c.sent()) / 1400; own < frames/4 || forwarded < frames/4 {
			t.Errorf("of %d frames, %d had new bytes of the host's connection, and %d were forwarded", frames, own, forwarded)
		}
	})
}
