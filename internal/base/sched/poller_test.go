package sched

import (
	"runtime"
	"testing"
)

func TestPollerKeepsItsPWhileEnoughAreLeft(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	var p, other Poller
	for _, step := range []struct {
		name  string
		do    func()
		keeps bool
	}{
		{"before Begin", func() {}, false},
		{"one poller on four Ps", func() { begin(t, &p) }, true},
		{"it polls for others", func() { p.ForOthers = true }, false},
		{"it polls for itself again", func() { p.ForOthers = false }, true},
		{"two pollers on four Ps", func() { begin(t, &other) }, false},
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

func TestMorePollersThanPsAreCrowded(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	for i, want := range []bool{false, false, true} {
		begin(t, new(Poller))
		if IsCrowded() != want {
			t.Errorf("%d pollers on two Ps are crowded: %v", i+1, !want)
		}
	}
}

// begin calls Begin, and End when the test ends.
func begin(t *testing.T, p *Poller) *Poller {
	t.Helper()
	if err := p.Begin(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.End)
	return p
}

func TestFewYieldsCheckTheKernelSockets(t *testing.T) {
	for p, want := range map[*Poller]int{new(Poller): 0, begin(t, new(Poller)): 3} {
		checks := 0
		for range 3 * yieldsPerNetpoll {
			if p.takeNetpoll() {
				checks++
			}
		}
		if checks != want {
			t.Errorf("after Begin: %v: %d checks, want %d", p.counted.Load(), checks, want)
		}
	}
}
