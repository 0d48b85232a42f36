package loop

import "testing"

// The first call of a yield comes late if the round has accepted many connections. No call has waited for it.
func TestLateFirstCallIsGathered(t *testing.T) {
	var g gathering
	g.beginYield(1)
	if !g.addCall(1 + maxCallGap) {
		t.Error("a gap before the first call stops the gathering")
	}
	if g.addCall(1 + 2*maxCallGap) {
		t.Error("a gap after a call does not stop the gathering")
	}
}

func TestRareTimeSlicesKeepRoundsSmall(t *testing.T) {
	// Each letter is a yield: "s" has a gap of a time slice, and "S" has one in a round that completes all reads.
	for yields, want := range map[string]bool{"s": false, "ss": true, "s-s": true, "s--s": false, "ssS": false, "ssSs": true} {
		var g gathering
		now := int64(1)
		for _, yield := range yields {
			g.lostSlice.Store(false) // as each round does
			g.beginYield(now)
			if yield != '-' {
				now += timeSlice
			}
			g.endYield(now, yield == 'S')
		}
		if got := g.lostSlice.Load(); got != want {
			t.Errorf("after the yields %q the round grows: %v, want %v", yields, got, want)
		}
	}
}
