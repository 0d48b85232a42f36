package stack

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// A testRouter is a host that forwards packets back to the link from which they came.
type testRouter struct {
	*world
	frames    *randomFrames
	from, to  netip.Addr
	forwarded [][]byte // the frames
}

// newTestRouter returns a router that receives frames of up to 1,500 bytes, and sends with an MTU.
func newTestRouter(t *testing.T, cfg Config, family string, mtu int) *testRouter {
	r := &testRouter{world: newWorld(t, 1), from: netip.MustParseAddr("10.9.0.1"), to: netip.MustParseAddr("10.0.0.2")}
	if family == "IPv6" {
		r.from, r.to = netip.MustParseAddr("fd09::1"), netip.MustParseAddr("fd00::2")
	}
	cfg.Forward = true
	cfg.NoAddressCheck = true
	r.open(cfg, Interface{
		MTU:       mtu,
		Addrs:     []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")},
		Neighbors: []Neighbor{{Addr: r.to, MAC: hal.MAC{2, 0, 0, 0, 0, 0x77}}},
	})
	r.frames = newFrames(1, r.mac())
	r.frames.noFaults = true
	r.stations = append(r.stations, func(frame []byte) {
		if h, _ := offload.Parse(frame); h.Src == r.from {
			r.forwarded = append(r.forwarded, frame)
		}
	})
	return r
}

// forward sends a packet or a fragment to the router, and returns its frame.
func (r *testRouter) forward(protocol uint8, body []byte, offset int, more bool) []byte {
	frame := r.frames.packet(r.from, r.to, protocol, body, offset, more, 0)
	r.send(frame)
	r.settle()
	return frame
}

func TestRouterDropsLongHeaders(t *testing.T) {
	const noNextHeader, sctp = 59, 132
	for _, test := range []struct {
		protocol  uint8
		body      []byte
		forwarded int
	}{
		{destinationOptions, padding(sctp, 1240), 1},
		{destinationOptions, padding(sctp, 1248), 0},
		{noNextHeader, make([]byte, 1240), 1},
		{noNextHeader, make([]byte, 1241), 0},
	} {
		r := newTestRouter(t, Config{}, "IPv6", 1500)
		r.forward(test.protocol, test.body, 0, false)
		drops := int(r.drops("rx-malformed"))
		if len(r.forwarded) != test.forwarded || drops != 1-test.forwarded {
			t.Errorf("header %d of %d bytes: %d forwarded, %d dropped", test.protocol, len(test.body), len(r.forwarded), drops)
		}
	}
}
