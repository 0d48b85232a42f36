package replysource

import (
	"net/netip"
	"testing"
)

func TestTableKeepsOnlyRecentPeers(t *testing.T) {
	peer, source := netip.MustParseAddrPort("10.0.0.2:4000"), netip.MustParseAddr("10.0.0.5")
	var table Table[netip.Addr]
	for i := range uint64(5 * generation) {
		table.Put(i, peer, source)
		if i >= generation && table.Get(i-generation, peer) != source {
			t.Fatalf("peer %d is forgotten when peer %d sends", i-generation, i)
		}
	}
	if n := len(table.current) + len(table.previous); n > 2*generation {
		t.Errorf("the table has %d entries", n)
	}
}
