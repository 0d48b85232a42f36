package decision

import (
	"slices"
	"testing"
	"time"
)

// A sleeper is a Program that fails if its second stall lasts at least as long as its sleep.
type sleeper struct {
	sleep time.Duration
	runs  int // that are left
}

func (p *sleeper) Fails(ds []Decision) ([]Decision, bool) {
	p.runs--
	return ds, ds[1].delay() >= p.sleep
}

func (p *sleeper) AllFrames([]Decision) []Decision { return nil }
func (p *sleeper) More() bool                      { return p.runs > 0 }

// A reader is a Program that fails if its tenth message is delayed. Each split before that message
// visits the line twice more. If needsSplit is set, the first split is a cause too.
type reader struct{ needsSplit bool }

func (p reader) Fails(ds []Decision) ([]Decision, bool) {
	visit, hasSplit := uint64(10), false
	for _, d := range ds {
		if d.IsSplit() {
			visit += 2
			hasSplit = hasSplit || d.faultID == SplitID(Visit{"x.go", 1, 1})
		}
	}
	isDelayed := slices.ContainsFunc(ds, func(d Decision) bool { return d.IsStall() && d.visit.Number == visit })
	return ds, isDelayed && (hasSplit || !p.needsSplit)
}

func (reader) AllFrames([]Decision) []Decision { return nil }
func (reader) More() bool                      { return true }

func TestShrinkDropsSplitsThatOnlyRenumberAStall(t *testing.T) {
	var ds []Decision
	for read := range uint64(3) {
		split := Fault{ID: SplitID(Visit{"x.go", 1, read + 1}), Arg: "1"}
		ds = append(ds, split.decision(0))
	}
	ds = append(ds, Stall{Kind: Delayed, Visit: Visit{"x.go", 1, 16}, Duration: time.Millisecond}.decision(1))
	for p, want := range map[reader]int{{needsSplit: false}: 1, {needsSplit: true}: 2} {
		least := Shrink(ds, p).Decisions
		if _, fails := p.Fails(least); !fails || len(least) != want {
			t.Errorf("%+v: got %v, want %d decisions that fail", p, least, want)
		}
	}
}

// The callers may change without making a stored stall stale.
func TestStallHasItsCallers(t *testing.T) {
	d := Stall{Kind: Preempted, Visit: Visit{"x.go", 1, 1}, Duration: 1, Function: WithCallers("x.get", []string{"x.go:9", "y.go:7"})}.decision(0)
	const want = "0.000s preempted at x.go:1 for 1ns, in x.get, called from x.go:9, from y.go:7"
	if got := Sentences([]Decision{d}); got[0] != want || functionIn(d.note) != "get" {
		t.Errorf("got %q in the function %q, want %q", got, functionIn(d.note), want)
	}
}

func TestShortenStalls(t *testing.T) {
	stalls := []Decision{
		Stall{Kind: Delayed, Duration: 7}.decision(0),
		Stall{Kind: Preempted, Duration: MaxLongStall}.decision(0),
	}
	for _, sleep := range []time.Duration{0, 10 * time.Microsecond, time.Millisecond, MaxLongStall} {
		least, done := ShortenStalls(stalls, &sleeper{sleep, 8})
		want := max(sleep, briefStall)
		if got := LongestStall(least); !done || got < want || got > want+want/8 || least[0].delay() <= 0 {
			t.Errorf("a sleep of %v leaves %v, and done is %t", sleep, least, done)
		}
	}
	if least, done := ShortenStalls(stalls, &sleeper{time.Millisecond, 2}); done || LongestStall(least) < time.Millisecond {
		t.Errorf("two runs leave %v, and done is %t", least, done)
	}
}
