package netconf

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// More neighbors are managed than the host probes in reachableTime. It probes each of them. When all are gone, its
// timer ends.
func TestAllNeighborsAreProbed(t *testing.T) {
	testenv.FullOnly(t, "thousands of neighbors")
	t.Parallel()
	const size = probeBurst*int(reachableTime/time.Second) + 2*probeBurst
	r := newRig(t, Config{MaxNeighbors: 8192}, Interface{Addrs: prefixes("10.0.0.1/16")})
	n, macs := &r.neighbors, map[netip.Addr]hal.MAC{}
	for i, a := 0, netip.MustParseAddr("10.0.1.0"); i < size; i, a = i+1, a.Next() {
		mac := hal.MAC{2, 0, 0, 1, byte(i >> 8), byte(i)}
		macs[a] = mac
		n.managed[Neighbor{nic, gv.Address(a)}] = &managedNeighbor{mac: tcpip.LinkAddress(mac[:])}
		must(t, gv.Errno(r.st.AddStaticNeighbor(nic, gv.Protocol(a), gv.Address(a), tcpip.LinkAddress(mac[:]))))
	}
	n.manage()
	probed := map[netip.Addr]bool{}
	r.onARPRequest(func(a netip.Addr) hal.MAC { probed[a] = true; return macs[a] })
	r.pass(reachableTime + 5*time.Second)
	if len(probed) < size {
		t.Errorf("%d of %d neighbors are probed", len(probed), size)
	}
	for a := range macs {
		r.st.RemoveNeighbor(nic, gv.Protocol(a), gv.Address(a))
	}
	r.pass(retransTimer)
	if n.timer != nil {
		t.Error("the timer goes on without a neighbor")
	}
}

// A flood of forged sources fills the maps. The replies to the latest senders must still count as
// replies, or they would take the room of the program's own datagrams.
func TestRecentSendersOutliveAFullMap(t *testing.T) {
	var senders recentSenders
	addr := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}) }
	for n := range 3 * sendersPerMap {
		senders.add(addr(n), 0)
		if oldest := max(n+1-sendersPerMap, 0); !senders.has(addr(oldest), 0) {
			t.Fatalf("sender %d is forgotten after sender %d", oldest, n)
		}
	}
	if senders.has(addr(sendersPerMap-1), 0) {
		t.Errorf("more than %d senders are remembered", 2*sendersPerMap)
	}
}
