package main

import (
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
	"github.com/ringtail-net/ringtail/bench/internal/report"
	"github.com/ringtail-net/ringtail/bench/internal/stacks"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestEveryPeerServes measures every peer at a few workloads for a moment, and checks that no cell
// fails.
func TestEveryPeerServes(t *testing.T) {
	testenv.Need(t, "afxdp", netlab.Available())
	testenv.Programs(t, "afxdp", "gcc", "ethtool", "taskset")
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	workloads := []string{"tcp-rtt", "udp-rtt", "bulk-up", "bulk-down"}
	r, err := stacks.Measure(t.Context(), stacks.Config{
		Peers: peers(), Self: []string{exe, "serve"}, Short: true, Time: 20 * time.Millisecond, Warm: 5 * time.Millisecond,
		Placements: []string{"two"}, Workloads: workloads,
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range r.Cells {
		if c.Error != "" {
			t.Errorf("%s, %s: %s", c.Peer, c.Workload, c.Error)
		}
	}
	want := len(workloads) // the yardstick is measured twice
	for _, p := range peers() {
		for _, w := range workloads {
			if p.Does(w) {
				want++
			}
		}
	}
	if len(r.Cells) != want {
		t.Errorf("%d cells, want %d", len(r.Cells), want)
	}
}

func TestPeersAreNamedOnce(t *testing.T) {
	all := peers()
	if all[0].Name != peer.Yardstick {
		t.Errorf("the first peer is %s", all[0].Name)
	}
	seen := map[string]bool{}
	for _, p := range all {
		if seen[p.Name] {
			t.Errorf("two peers are called %s", p.Name)
		}
		seen[p.Name] = true
	}
	for _, p := range all {
		if p.On != "" && !seen[p.On] {
			t.Errorf("%s is compared with %s, and there is no such peer", p.Name, p.On)
		}
	}
	for _, g := range report.Goals {
		if !seen[g.Peer] || !seen[g.Against] {
			t.Errorf("a goal is about %s and %s, and not both are there", g.Peer, g.Against)
		}
	}
}
