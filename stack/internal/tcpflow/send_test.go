package tcpflow

import (
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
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
	var senders [5]*socket // their initial windows fill the device
	for i := range senders {
		senders[i], _ = r.connect()
	}
	for _, s := range senders {
		s.write(make([]byte, 20_000))
	}
	client.write([]byte("request"))
	if client.HasRoom(1, false) {
		t.Error("the flow has room although the device is full")
	}
	r.run()
	if !client.HasRoom(1, false) || r.client.set.HasDue(tcpconn.AckLater) {
		t.Error("a flow still waits after the device has drained")
	}
}
