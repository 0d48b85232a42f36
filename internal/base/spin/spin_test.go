package spin

import (
	"runtime"
	"testing"
)

func TestPollerKeepsItsPWhileEnoughAreLeft(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	var p, other Poller
	defer p.End()
	for _, step := range []struct {
		name  string
		do    func()
		keeps bool
	}{
		{"before Begin", func() {}, false},
		{"one poller on four Ps", p.Begin, true},
		{"it polls for others", func() { p.ForOthers = true }, false},
		{"it polls for itself again", func() { p.ForOthers = false }, true},
		{"two pollers on four Ps", other.Begin, false},
		{"the other has ended", other.End, true},
		{"it has ended twice", other.End, true},
		{"one poller on one P", func() { runtime.GOMAXPROCS(1) }, false},
	} {
		step.do()
		for range yieldsPerCheck {
			p.keepsP()
		}
		if keeps := p.keepsP(); keeps != step.keeps {
			t.Errorf("%s: the poller keeps its P: %v", step.name, keeps)
		}
	}
}
