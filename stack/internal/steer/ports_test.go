package steer

import (
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

func TestRepliesToAChosenPortArriveAtItsCore(t *testing.T) {
	n, to := newNetwork(t, 2, 2), tcpip.FullAddress{Addr: peerAddr, Port: 80}
	must(t, gv.Errno(n.peer.socket(tcp.ProtocolNumber, to).Listen(64)))
	n.peer.socket(udp.ProtocolNumber, to)
	for _, c := range n.cores {
		sendTo(t, c.socket(udp.ProtocolNumber, tcpip.FullAddress{}), peerAddr, 80, "") // ARP replies are passed to all cores
	}
	n.run()
	before := n.passed()
	for i := range 20 {
		c := n.cores[i%2]
		ep := c.socket(tcp.ProtocolNumber, tcpip.FullAddress{})
		for port := range c.Ports(tcpip.Address{}, to) {
			must(t, gv.Errno(ep.Bind(tcpip.FullAddress{Port: port})))
			break
		}
		c.ExpectReplies()
		ep.Connect(to)
		n.run()
		if state := tcp.EndpointState(ep.State()); state != tcp.StateEstablished || n.passed() != before {
			t.Fatalf("connection %d is in state %v, and %d segments were passed between cores", i, state, n.passed()-before)
		}
		if !c.TakeAwaitsOthers() || c.TakeAwaitsOthers() {
			t.Fatal("TakeAwaitsOthers does not report a dial exactly once")
		}
	}
}
