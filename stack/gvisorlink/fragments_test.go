package gvisorlink

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// gVisor would panic when it replies to a ping that is too long by its payload, or by its options.
func TestOversizedPingIsDropped(t *testing.T) {
	for _, ping := range []stacktest.IPv4{
		{Payload: stacktest.EchoRequest4(65516)},
		{Payload: stacktest.EchoRequest4(65515), Options: []byte{7, 7, 4, 0, 0, 0, 0, 0}},
	} {
		near, far := cable(t, loopback.Config{})
		e := embed(t, near, "10.0.0.1/24", Options{})
		_, tx, err := far.Queue(0)
		if err != nil {
			t.Fatal(err)
		}
		ping.From = netip.MustParseAddr("10.0.0.2")
		ping.To = netip.MustParseAddr("10.0.0.1")
		ping.Protocol = 1
		for _, fragment := range ping.Fragments(1400) {
			stacktest.Send(t, tx, stacktest.Ether(near.Info().MAC, hal.MAC{2}, 0x0800, fragment))
		}
		testenv.WaitUntil(t, "a fragment is dropped", func() bool { return e.link.(Dropper).Drops()["rx-malformed"] == 1 })
	}
}
