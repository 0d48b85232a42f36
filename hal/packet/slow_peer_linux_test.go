package packet

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A shaper holds all packets to one peer. The device drops the excess, reports that, and closes the sockets
// that it has opened for the purpose.
func TestSlowPeerLosesItsExcess(t *testing.T) {
	ours, _ := cable(t)
	netiftest.Shell(ours, `tc qdisc add dev veth0 root handle 1: htb
		tc class add dev veth0 parent 1: classid 1:1 htb rate 8bit quantum 1514
		tc filter add dev veth0 parent 1: protocol ip u32 match ip dst 198.18.0.2 flowid 1:1`)
	descriptors := netiftest.Descriptors(t)
	dev := netiftest.Open(t, ours, "packet:veth0")
	_, tx := netiftest.Queues(t, dev)
	packet := netiftest.PacketFor(hal.MAC{2, 0, 0, 0, 0, 9}, 60000, netiftest.GSOMeta)
	testenv.WaitUntil(t, "a packet is dropped", func() bool {
		fs := []hal.Frame{netiftest.Alloc(t, tx, len(packet))}
		copy(fs[0].Data, packet)
		fs[0].Meta = netiftest.GSOMeta
		n, err := tx.Tx(fs)
		if err != nil {
			t.Fatal(err)
		}
		tx.Release(fs[n:])
		return hal.StatsOf(dev).Drops["tx-slow-peer"] > 0
	})
	if warning := dev.Info().Warning; !strings.Contains(warning, "packets to 198.18.0.2") {
		t.Errorf("the warning is %q", warning)
	}
	dev.Close()
	if left := netiftest.Descriptors(t) - descriptors; left > 0 {
		t.Errorf("%d descriptors are still open", left)
	}
}
