package tcpflow

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
)

// Otherwise the host would keep an account for every peer that has ever connected.
func TestLastFlowOfAPeerFreesItsAccount(t *testing.T) {
	r := newRig(t, plenty)
	_, server := r.connect()
	share := server.share
	server.Reset(nil)
	if r.server.memory.Open(netip.MustParseAddr("10.0.0.3")) != share {
		t.Error("the next peer does not get the account")
	}
}

func TestOnlyLiveFlowsAreSmall(t *testing.T) {
	const perPeer = 64 << 10
	r := newRig(t, perPeer)
	client, ended := r.connect()
	r.send(client, 1) // the unread byte stays in the peer's account
	client.Reset(nil)
	ep := r.client.set.NewEndpoint()
	must(t, ep.SetOption(api.ReadBuffer(4096)))
	r.dial(ep)
	server := r.accept()
	unaccepted := r.dialLater()
	server.write(make([]byte, 8*perPeer))
	r.send(unaccepted, 1)
	ended.WriteFrom(opbuf.NewSource([][]byte{{0}}))
	r.pass(2 * limit.ReviewInterval)
	if n := r.server.set.Stats().Small; n != 2 || ended.exhausted > 0 {
		t.Errorf("%d flows are small, want 2, and the ended flow has called Exhausted %d times", n, ended.exhausted)
	}
	server.Reset(nil)
	r.pass(2 * limit.ReviewInterval) // the idle flow learns that the memory is free
	if n := r.server.set.Stats().Small; n != 0 {
		t.Errorf("%d flows are still small", n)
	}
}

// No packet and no write tells a flow that another core has freed its peer's memory.
func TestFlowFollowsTheMemoryOfAnotherCore(t *testing.T) {
	const perPeer = 64 << 10
	r := newRig(t, perPeer)
	_, server := r.connect()
	other := r.server.ledger.NewAccounts()
	share := other.Open(netip.MustParseAddr("10.0.0.1"))
	other.Set(&share, 2*perPeer)
	r.server.memory.Report(&server.share)
	if n := server.write(make([]byte, perPeer)); n == perPeer {
		t.Fatal("the write is not limited")
	}
	r.pass(limit.ReviewInterval / 2)
	other.Set(&share, 0)
	server.changes = 0
	r.pass(limit.ReviewInterval)
	if n := r.server.set.Stats().Small; n != 0 || server.changes == 0 || server.exhausted > 0 {
		t.Errorf("%d flows are small after %d calls of Changed and %d of Exhausted", n, server.changes, server.exhausted)
	}
	server.Reset(nil)
	if n := r.server.set.Stats().Small; n != 0 {
		t.Errorf("after the reset %d flows are small", n)
	}
}

// Without the update, the peer would keep to the small window until its next segment got an ACK.
func TestEndOfPressureReopensTheWindow(t *testing.T) {
	const perPeer = 64 << 10
	r := newRig(t, perPeer)
	client, server := r.connect()
	share := r.server.memory.Open(netip.MustParseAddr("10.0.0.1"))
	r.server.memory.Set(&share, perPeer)
	r.send(client, 100_000) // This uses up the window of the handshake.
	for server.Unread() > 0 {
		server.read()
		r.pass(limit.ReviewInterval)
	}
	small := client.Info().PeerWindow
	r.server.memory.Set(&share, 0)
	r.pass(limit.ReviewInterval)
	if got := client.Info().PeerWindow; got <= 2*small {
		t.Errorf("the window is %d bytes, and was %d bytes under pressure", got, small)
	}
}
