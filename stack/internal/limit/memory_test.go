package limit

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A peer whose connections are on all cores gets the same share as on a host with one core.
func TestEqualShareCountsEachPeerOnce(t *testing.T) {
	const mb, cores = 1 << 20, 4
	ledger := NewLedger(400*mb, 400*mb, cores)
	var light Share
	var last *Accounts
	for range cores {
		last = ledger.NewAccounts()
		heavy := last.Open(netip.MustParseAddr("10.0.0.1"))
		last.Set(&heavy, 70*mb)
		light = last.Open(netip.MustParseAddr("10.0.0.2"))
		last.Set(&light, 15*mb)
	}
	// The host is crowded, so each of two peers may hold 150 MiB.
	if level := last.Level(&light, 0); level != 0 || !last.crowded {
		t.Errorf("a peer with 60 MiB has the level %d; crowded: %v", level, last.crowded)
	}
}

func TestAccountsAddTheCores(t *testing.T) {
	const mb = 1 << 20
	ledger := NewLedger(400*mb, 100*mb, 2)
	cores := [2]*Accounts{ledger.NewAccounts(), ledger.NewAccounts()}
	var shares [2][8]Share
	for core := range cores {
		for peer := range shares[core] {
			shares[core][peer] = cores[core].Open(netip.AddrFrom4([4]byte{10, 0, 0, byte(peer)}))
		}
	}
	for i, step := range []struct {
		core, peer, held int // in MiB
		want             tcpconn.Pressure
	}{
		{0, 0, 45, 0}, // one core may have more than its share
		{1, 0, 10, tcpconn.Scarce},
		{1, 0, 60, tcpconn.Exhausted},
		{1, 0, 35, tcpconn.Exhausted}, // until a quarter is free
		{1, 0, 20, tcpconn.Scarce},
		{0, 0, 0, 0},
		{1, 0, 0, 0},
		{0, 1, 90, tcpconn.Scarce},
		{0, 2, 90, tcpconn.Scarce},
		{1, 3, 90, tcpconn.Scarce},
		{1, 4, 80, tcpconn.Exhausted}, // the host is crowded, and each of four peers gets 75
		{0, 5, 2, 0},
		{0, 6, 50, tcpconn.Critical},
		{0, 5, 4, tcpconn.Critical},
		{1, 3, 0, 0},
	} {
		as, s := cores[step.core], &shares[step.core][step.peer]
		if as.Set(s, step.held*mb); as.Level(s, 0) != step.want {
			t.Errorf("step %d: level %d, want %d", i, s.account.level, step.want)
		}
	}
	for core := range cores {
		for peer := range shares[core] {
			cores[core].Close(&shares[core][peer])
			cores[core].Set(&shares[core][peer], 0)
		}
	}
	if l := cores[0].ledger; len(l.held)+cores[0].byPeer.len()+cores[1].byPeer.len() > 0 || l.total != (usage{}) {
		t.Errorf("all connections have ended, and the ledger has %v, in all %+v", l.held, l.total)
	}
}

func TestAccountIsReusedOnceNoShareRefersToIt(t *testing.T) {
	as := NewLedger(1<<30, 1<<30, 1).NewAccounts()
	peer := netip.MustParseAddr("10.0.0.0")
	openNext := func() Share {
		peer = peer.Next()
		return as.Open(peer)
	}
	if n := testing.AllocsPerRun(100, func() { s := openNext(); as.Close(&s) }); n > 0 {
		t.Errorf("a new peer allocates %v times", n)
	}
	for _, unread := range []int{0, 100} {
		closed := openNext()
		as.Set(&closed, unread)
		as.Close(&closed)
		if openNext().account == closed.account {
			t.Errorf("a share that was closed with %d bytes has another peer's account", unread)
		}
	}
	open, closed := as.Open(peer), as.Open(peer)
	as.Close(&closed)
	if openNext().account == open.account {
		t.Error("an open share has another peer's account")
	}
}

// A SYN may arrive on a core that has no other connection of its peer.
func TestLevelOfPeerCountsOtherCores(t *testing.T) {
	const mb = 1 << 20
	ledger := NewLedger(400*mb, 100*mb, 2)
	busy, idle := ledger.NewAccounts(), ledger.NewAccounts()
	heavy, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	share := busy.Open(heavy)
	for _, step := range []struct {
		held         int // in MiB
		heavy, other tcpconn.Pressure
	}{
		{10, 0, 0},
		{60, tcpconn.Scarce, 0},
		{110, tcpconn.Exhausted, 0},
		{410, tcpconn.Critical, tcpconn.Critical},
		{0, 0, 0},
	} {
		busy.Set(&share, step.held*mb)
		for core, as := range []*Accounts{busy, idle} {
			if a, b := as.LevelOfPeer(heavy), as.LevelOfPeer(other); a != step.heavy || b != step.other {
				t.Errorf("%+v: core %d reports the levels %d and %d", step, core, a, b)
			}
		}
	}
}
