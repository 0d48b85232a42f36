package stacks

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
)

func TestHostsOnDPDKBusyPollOnlyAgainstABase(t *testing.T) {
	for want, peers := range map[bool][]peer.Peer{true: withBase(peer.Base, "abc"), false: peer.Base} {
		for _, p := range peers {
			if p.Build != nil { // an example is not compared with a base
				continue
			}
			spins := strings.Contains(strings.Join(p.Words, " "), "wait=spin")
			if strings.HasPrefix(p.Name, "ours-dpdk") && spins != want {
				t.Errorf("%s has the words %q", p.Name, p.Words)
			}
		}
	}
}
