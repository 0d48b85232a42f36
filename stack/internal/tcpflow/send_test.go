package tcpflow

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Unless SendNow asks for a flush, no turn may follow, and a message that still waited would never be sent.
func TestSendNowReportsAMessageThatWaits(t *testing.T) {
	r := newRig(t, plenty)
	var clients, servers [20]*socket // more than the wire has frames
	for i := range clients {
		clients[i], servers[i] = r.connect()
	}
	var waits [len(clients)]bool
	for i, c := range clients {
		c.Append([]byte{0}, c.now())
		waits[i] = c.SendNow()
	}
	r.turn(r.server, tcpconn.AckLater)
	for i, s := range servers {
		if hasArrived := s.Unread() > 0; hasArrived == waits[i] {
			t.Errorf("SendNow has returned %t for message %d, of which %d bytes have arrived", waits[i], i, s.Unread())
		}
	}
}

func TestFlowHasNoRoomWhileItWaitsForTheDevice(t *testing.T) {
	r := newRig(t, plenty)
	client, _ := r.connect()
	if mss := client.Info().MSS; !client.HasRoom(mss, true) || client.HasRoom(mss+1, true) || !client.HasRoom(mss+1, false) {
		t.Error("a backlog must limit a message to one MSS")
	}
	r.fillDevice()
	client.write([]byte("request"))
	if client.HasRoom(1, false) {
		t.Error("the flow has room although the device is full")
	}
	r.run()
	if !client.HasRoom(1, false) || r.client.set.HasDue(tcpconn.AckLater) {
		t.Error("a flow still waits after the device has drained")
	}
}

// fillDevice opens connections whose initial windows fill the client's device. They are bound to that device.
func (r *rig) fillDevice() {
	var senders [5]*socket
	for i := range senders {
		ep := r.client.set.NewEndpoint()
		ep.Bind(tcpip.FullAddress{NIC: nic})
		senders[i] = r.dial(ep)
		r.accept()
	}
	for _, s := range senders {
		s.write(make([]byte, 20_000))
	}
}

// After a change of the routes, a flow must not wait behind the flows of a device that has stalled.
func TestWaitingFlowsFollowTheirRouteToAnotherDevice(t *testing.T) {
	near, far := newWire(t, 16)
	r := newRig(t, plenty)
	c, peer := r.client, &core{t: t, dev: far}
	var clients [40]*socket // more than the second device has frames
	for i := range clients {
		clients[i], _ = r.connect()
	}
	r.fillDevice() // the server runs no further turn
	for _, s := range clients {
		s.write([]byte("request"))
	}

	second, err := bridge.New(near, bridge.Options{})
	must(t, err)
	defer second.Discard()
	c.second = second
	prefix := netip.MustParsePrefix("10.0.0.1/24")
	must(t, gv.Errno(c.st.CreateNIC(nic+1, c.second)))
	must(t, gv.Errno(c.st.AddProtocolAddress(nic+1, gv.ProtocolAddress(prefix), stack.AddressProperties{})))
	must(t, gv.Errno(c.st.AddStaticNeighbor(nic+1, ipv4.ProtocolNumber, serverAddr.Addr, "\x02\x00\x00\x00\x00\x64")))
	c.st.SetRouteTable([]tcpip.Route{{Destination: gv.Subnet(prefix), NIC: nic + 1}, {Destination: gv.Subnet(prefix), NIC: nic}})
	c.set.routes.Invalidate(bridge.Routes)
	for i := range clients {
		r.turn(c, tcpconn.AckLater)
		_, err := c.second.Flush()
		must(t, err)
		if !bytes.HasSuffix(peer.loseFrame(), []byte("request")) {
			t.Fatalf("the second device has sent only %d of %d requests", i, len(clients))
		}
	}
}

// A write may wait for HasRoom, and no ACK need follow.
func TestOwnerLearnsThatTheDeviceHasRoom(t *testing.T) {
	r := newRig(t, plenty)
	client, _ := r.connect()
	r.fillDevice()
	client.write([]byte("request"))
	client.changes = 0
	for range 100 {
		r.server.loseFrame()
		r.turn(r.client, tcpconn.AckLater)
	}
	if !client.HasRoom(1, false) || client.changes == 0 {
		t.Errorf("after %d calls of Changed the flow has room: %t", client.changes, client.HasRoom(1, false))
	}
}
