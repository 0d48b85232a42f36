package limit

import (
	"net/netip"
	"testing"
)

func TestPeerOf(t *testing.T) {
	for a, want := range map[string]string{
		"192.0.2.1":               "192.0.2.1",
		"::ffff:192.0.2.1":        "192.0.2.1",
		"2001:db8:1:2:3:4:5:6":    "2001:db8:1:2::",
		"fe80::1%eth0":            "fe80::",
		"64:ff9b::192.0.2.1":      "64:ff9b::192.0.2.1",
		"64:ff9b:1::192.0.2.1":    "64:ff9b:1::",
		"64:ff9b:0:0:1::":         "64:ff9b::",
		"2001:db8:1:3::192.0.2.1": "2001:db8:1:3::",
	} {
		if got := PeerOf(netip.MustParseAddr(a)); got != netip.MustParseAddr(want) {
			t.Errorf("%s is counted as %s, not %s", a, got, want)
		}
	}
}

func TestPeersHaveDistinctKeys(t *testing.T) {
	peers := map[peerKey]string{}
	for _, a := range []string{
		"0.0.0.0", "192.0.2.1", "192.0.2.2", "64:ff9b::", "64:ff9b::192.0.2.1",
		"::1", "0:0:c000:201::", "0:ffff:c000:201::", "2001:db8::1", "2001:db8:0:1::1",
	} {
		key := keyOf(PeerOf(netip.MustParseAddr(a)))
		if other, ok := peers[key]; ok {
			t.Errorf("%s and %s have the key %#x", other, a, key)
		}
		peers[key] = a
	}
}
