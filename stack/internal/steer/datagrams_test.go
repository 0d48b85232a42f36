package steer

import (
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

func TestSharedPortLookupDoesNotAllocate(t *testing.T) {
	var table datagramSockets
	own := stack.TransportEndpointID{LocalAddress: tcpip.AddrFrom4([4]byte{10, 0, 0, 1}), LocalPort: 80}
	fromPeer := own
	fromPeer.RemoteAddress, fromPeer.RemotePort = tcpip.AddrFrom4([4]byte{10, 0, 0, 2}), 1000
	for core, id := range []stack.TransportEndpointID{{LocalPort: 80}, own, fromPeer} {
		table.set(uint64(core), core, id)
	}
	fromPeer.RemotePort++ // so that all three lookups are made
	if n := testing.AllocsPerRun(100, func() {
		if core, _ := table.otherCore(fromPeer, 0); core != 1 {
			t.Errorf("the datagram is for core %d", core)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
