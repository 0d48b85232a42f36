package stack

import (
	"net/netip"
	"testing"
)

func TestAccountsAddTheCores(t *testing.T) {
	const mb = 1 << 20
	l := Limits{Memory: 400 * mb, MemoryPerPeer: 100 * mb}
	cores := [2]accounts{newAccounts(l, 2), newAccounts(l, 2)}
	cores[1].ledger = cores[0].ledger
	var shares [2][8]share
	for core := range cores {
		for peer := range shares[core] {
			shares[core][peer] = cores[core].open(netip.AddrFrom4([4]byte{10, 0, 0, byte(peer)}))
		}
	}
	for i, step := range []struct {
		core, peer, held int // in MiB
		want             level
	}{
		{0, 0, 45, 0}, // one core may have more than its share
		{1, 0, 10, aboveHalf},
		{1, 0, 60, aboveLimit},
		{1, 0, 35, aboveLimit}, // until a quarter is free
		{1, 0, 20, aboveHalf},
		{0, 0, 0, 0},
		{1, 0, 0, 0},
		{0, 1, 90, aboveHalf},
		{0, 2, 90, aboveHalf},
		{1, 3, 90, aboveHalf},
		{1, 4, 80, aboveLimit}, // the host is crowded, and each of four peers gets 75
		{0, 5, 2, 0},
		{0, 6, 50, hostIsFull},
		{0, 5, 4, hostIsFull},
		{1, 3, 0, 0},
	} {
		as, s := &cores[step.core], &shares[step.core][step.peer]
		if as.set(s, step.held*mb); as.follow(s.account, 0) != step.want {
			t.Errorf("step %d: level %d, want %d", i, s.account.level, step.want)
		}
	}
	for core := range cores {
		for peer := range shares[core] {
			cores[core].close(&shares[core][peer])
			cores[core].set(&shares[core][peer], 0)
		}
	}
	if l := cores[0].ledger; len(l.held)+len(cores[0].byPeer)+len(cores[1].byPeer) > 0 || l.total != (usage{}) {
		t.Errorf("all connections have ended, and the ledger has %v, in all %+v", l.held, l.total)
	}
}
