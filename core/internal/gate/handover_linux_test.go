package gate

import (
	"net/netip"
	"testing"
	"time"
)

func clientNumber(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

func TestClientReturnsWhenCauseIsAbsent(t *testing.T) {
	var h handover
	now := time.Now()
	client, other := clientNumber(1), clientNumber(2)
	// The patience doubles each time the cause returns, up to its limit.
	for _, seconds := range []time.Duration{2, 4, 8, 16, 32, 60, 60} {
		patience := seconds * time.Second
		if got := h.giveClient(client, now); got != oneClient || !h.has(client) || h.has(other) {
			t.Fatalf("patience %v: the handover has the extent %d", patience, got)
		}
		now = now.Add(patience - 1)
		if h.takeBack(client, now) != nothing {
			t.Fatalf("patience %v: the client has returned early", patience)
		}
		now = now.Add(1)
		if h.takeBack(other, now) != nothing || !h.has(client) {
			t.Fatalf("patience %v: another client's SYN has ended the lease", patience)
		}
		if h.takeBack(client, now) != oneClient || h.has(client) {
			t.Fatalf("patience %v: the client has not returned", patience)
		}
	}
	now = now.Add(time.Hour)
	h.giveClient(client, now)
	if h.takeBack(client, now.Add(minPatience)) != oneClient {
		t.Error("an hour without the cause has not reset the patience")
	}
}

func TestManyClientsTakeThePort(t *testing.T) {
	var h handover
	now := time.Now()
	for n := range maxClients {
		h.giveClient(clientNumber(n), now)
	}
	direct := clientNumber(200)
	if h.giveClient(clientNumber(100), now) != wholePort || !h.has(direct) {
		t.Fatal("the port was not handed over")
	}
	now = now.Add(minPatience)
	h.giveClient(clientNumber(0), now) // a client with a lease of its own does not keep the port
	if h.takeBack(direct, now) != wholePort || h.has(direct) || !h.has(clientNumber(0)) {
		t.Fatal("the port has not returned alone")
	}
	if h.giveClient(clientNumber(100), now.Add(maxPatience)) != oneClient {
		t.Error("a silent client has not made room")
	}
}

func TestPinnedPortStays(t *testing.T) {
	var h handover
	now := time.Now()
	h.pin(now)
	if h.takeBack(clientNumber(1), now.Add(time.Hour)) != nothing || !h.has(clientNumber(1)) {
		t.Error("the port has returned")
	}
}
