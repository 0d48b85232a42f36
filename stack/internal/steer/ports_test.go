package steer

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

func TestClaimExcludesOtherCoresUntilItIsRemoved(t *testing.T) {
	at := netip.MustParseAddrPort
	one, two, any6, peer := at("10.0.0.1:80"), at("10.0.0.2:80"), at("[::]:80"), at("10.0.0.9:1")
	for name, c := range map[string]struct {
		held, wanted Binding
		allowed      bool
	}{
		"the same address":       {Binding{At: one}, Binding{At: one}, false},
		"another address":        {Binding{At: one}, Binding{At: two}, true},
		"the IPv4 wildcard":      {Binding{At: one}, Binding{At: at("0.0.0.0:80")}, false},
		"the IPv6 wildcard":      {Binding{At: any6}, Binding{At: one}, true},
		"a dual-stack wildcard":  {Binding{At: any6, DualStack: true}, Binding{At: one}, false},
		"ReuseAddr":              {Binding{At: one}, Binding{At: one, Reuses: true}, true},
		"ReuseAddr, a listener":  {Binding{At: one, Listening: true}, Binding{At: one, Reuses: true}, false},
		"a listener per core":    {Binding{At: one, Listening: true, PerCore: true}, Binding{At: one, PerCore: true}, true},
		"a dial to the peer":     {Binding{At: one, Peer: peer}, Binding{At: one, Peer: peer, Reuses: true}, false},
		"a dial to another peer": {Binding{At: one, Peer: peer}, Binding{At: one, Peer: at("10.0.0.9:2")}, true},
	} {
		g := NewGroup(2)
		var held, wanted Claim
		c.held.Socket, c.wanted.Socket = 1, 2
		if !g.Member(0).Claim(&held, c.held) || g.Member(1).Claim(&wanted, c.wanted) != c.allowed {
			t.Errorf("%s: want the first claim to succeed, and the second to return %v", name, c.allowed)
		}
		if g.Member(0).Rebind(&held, Binding{Socket: 1}); !g.Member(1).Claim(&wanted, c.wanted) {
			t.Errorf("%s: a removed claim still excludes others", name)
		}
	}
}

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
