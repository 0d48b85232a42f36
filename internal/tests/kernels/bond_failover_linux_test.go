//go:build kernels

package kernels

import (
	"bytes"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// After a bond's failover, a host announces its addresses, so that the switch learns the new port.
func TestBondFailover(t *testing.T) {
	for _, c := range []struct{ name, spec, setup string }{
		{"packet", "packet:bond0?mac=02:00:00:00:00:99", ""},
		{"afxdp", "afxdp:bond0?mode=generic", ""},
		{"bridge", "packet:br0", `ip link add br0 up type bridge mcast_snooping 0
			ip link set bond0 master br0`},
	} {
		t.Run(c.name, func(t *testing.T) {
			skipWithoutDriver(t, c.spec)
			n := newBondedNetwork(t)
			n.node.Run("sh", "-ec", c.setup)
			oldPort := n.client.PacketSocket(t, "nic0")
			newPort := n.client.PacketSocket(t, "nic1")
			n.start(n.hello(c.spec))
			n.awaitAnnouncements(oldPort)

			n.node.Run("ip", "link", "set", "bond0", "type", "bond", "active_slave", "nic1")
			n.awaitAnnouncements(newPort)
			conn, err := n.dial(nodeAddr + ":8080")
			n.check(err)
			_, err = exchange(conn, request(0))
			n.check(err)
		})
	}
}

// awaitAnnouncements waits until a port of the switch has received the two gratuitous ARP requests
// and the two neighbor advertisements with which a host announces its addresses.
func (n *network) awaitAnnouncements(port *netlab.PacketSocket) {
	n.t.Helper()
	const atARPSender, atARPTarget, atICMPType, atNDPTarget = 28, 38, 54, 62
	requests, advertisements := 0, 0
	end := time.Now().Add(patience)
	for requests < 2 || advertisements < 2 {
		frame, err := port.Recv(time.Until(end))
		if err != nil {
			n.t.Fatalf("the host has announced IPv4 %d times, and IPv6 %d times: %v",
				requests, advertisements, err)
		}
		has := func(at int, field ...byte) bool {
			return len(frame) > at && bytes.HasPrefix(frame[at:], field)
		}
		switch {
		case has(atARPSender, 10, 77, 0, 2) && has(atARPTarget, 10, 77, 0, 2):
			requests++
		case has(atICMPType, 136) && has(atNDPTarget, 0xfd, 0x77):
			advertisements++
		}
	}
}
