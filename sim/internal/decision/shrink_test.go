package decision

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func makeDecisions(n int) (ds []Decision) {
	for i := range n {
		what := []string{whatJitter, whatJitter, whatJitter, whatLost, whatTwice}[i%5]
		ds = append(ds, Decision{frameID: frameID{direction: "a up", frame: uint64(i + 1)}, what: what})
	}
	return ds
}

func frames(ds []Decision) (ns []uint64) {
	for _, d := range ds {
		ns = append(ns, d.frame)
	}
	return ns
}

// unlimited allows any number of runs.
func unlimited() bool { return true }

// Exactly the decisions that a failure needs are left, after few runs.
func TestMinimize(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for _, size := range []int{1, 2, 3, 7, 100, 1000} {
		for takes := range min(size, 4) + 1 {
			var want []uint64
			for _, i := range rnd.Perm(size)[:takes] {
				want = append(want, uint64(i+1))
			}
			slices.Sort(want)
			runs := 0
			least, done := minimize(makeDecisions(size), func(ds []Decision) ([]Decision, bool) {
				runs++
				for _, n := range want {
					if !slices.Contains(frames(ds), n) {
						return nil, false
					}
				}
				return ds, true
			}, unlimited)
			if got := frames(least); !done || !slices.Equal(got, want) {
				t.Errorf("of %d decisions %v are left, %v; want %v", size, got, done, want)
			}
			if most := 10 + 12*takes*11; runs > most {
				t.Errorf("%d of %d decisions took %d runs, want at most %d", takes, size, runs, most)
			}
		}
	}
}

// If any three decisions cause a failure, three are left. It does not matter which.
func TestMinimizeAny(t *testing.T) {
	least, done := minimize(makeDecisions(99), func(ds []Decision) ([]Decision, bool) { return ds, len(ds) >= 3 }, unlimited)
	if len(least) != 3 || !done {
		t.Errorf("%d decisions are left, %v", len(least), done)
	}
}

// If a failure needs the jitter of every frame, its other decisions are still found, after few
// runs.
func TestMinimizeBesideJitter(t *testing.T) {
	testenv.FullOnly(t, "searches over many seeds")
	all, runs := makeDecisions(40_000), 0
	jitter := countOf(all, Decision.IsJitter)
	least, done := minimize(all, func(ds []Decision) ([]Decision, bool) {
		runs++
		ns := frames(ds)
		return ds, countOf(ds, Decision.IsJitter) == jitter && slices.Contains(ns, 4) && slices.Contains(ns, 39_995)
	}, func() bool { return runs < 100 })
	if len(least) != jitter+2 || done {
		t.Errorf("%d decisions are left, %v; want %d", len(least), done, jitter+2)
	}
}

// Decisions that matched no frame are removed at once.
func TestMinimizeDropsUnmatched(t *testing.T) {
	runs := 0
	least, done := minimize(makeDecisions(1000), func(ds []Decision) ([]Decision, bool) {
		runs++
		at := slices.IndexFunc(ds, func(d Decision) bool { return d.frame == 777 })
		if at < 0 {
			return nil, false
		}
		return ds[at : at+1], true
	}, unlimited)
	if len(least) != 1 || !done || runs > 4 {
		t.Errorf("%d decisions are left after %d runs, %v", len(least), runs, done)
	}
}

// The budget is kept, and the list that was reached by then is returned.
func TestMinimizeBudget(t *testing.T) {
	whole := 0
	for budget := range 60 {
		runs := 0
		least, done := minimize(makeDecisions(64), func(ds []Decision) ([]Decision, bool) {
			runs++
			ns := frames(ds)
			return ds, slices.Contains(ns, 4) && slices.Contains(ns, 60)
		}, func() bool { return runs < budget })
		if runs > budget {
			t.Errorf("a budget of %d, and %d runs", budget, runs)
		}
		ns := frames(least)
		if !slices.Contains(ns, 4) || !slices.Contains(ns, 60) {
			t.Fatalf("a budget of %d leaves a list that does not fail: %v", budget, ns)
		}
		if done {
			whole++
			if len(ns) != 2 {
				t.Errorf("a budget of %d: the end, with %v", budget, ns)
			}
		}
	}
	if whole == 0 || whole == 60 {
		t.Errorf("%d of 60 budgets were enough", whole)
	}
}

// In this program, each stall shifts the visits at which two goroutines meet at line 7. A stall
// at one of these visits is a failure.
func TestMinimizeStallsThatShiftEachOther(t *testing.T) {
	const lines, visits = 100, 1000
	runs := 0
	run := func(ds []Decision) (matched []Decision, fails bool) {
		runs++
		listed := (&List{Decisions: ds}).stallDurations()
		shift := uint64(0)
		for i := range lines * visits {
			v := Visit{"a.go", i % lines, uint64(i/lines + 1)}
			if listed[v] == 0 {
				continue
			}
			meets := v.Line == 7 && rand.NewPCG(shift, v.Number).Uint64()%200 == 0
			fails = fails || meets
			shift = shift*31 + uint64(i)
			matched = append(matched, Stall{Kind: Preempted, Visit: v, Duration: listed[v]}.decision(time.Duration(i)))
		}
		return matched, fails
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	var all []Decision
	for fails := false; !fails; all, fails = run(all) {
		all = nil
		for range 3000 {
			v := Visit{"a.go", rnd.IntN(lines), 1 + rnd.Uint64N(visits)}
			all = append(all, Stall{Kind: Preempted, Visit: v, Duration: time.Millisecond}.decision(0))
		}
	}
	runs = 0
	least, _ := minimize(all, run, func() bool { return runs < 40 })
	if sentences := Sentences(least); len(sentences) > maxSingleStalls || slices.ContainsFunc(least, func(d Decision) bool { return d.visit.Line != 7 }) {
		t.Errorf("%d of %d stalls are left: %q", len(least), len(all), sentences)
	}
}
