package decision

import "slices"

// A Program is a failing test that [Shrink] can run with other decisions.
type Program interface {
	// Fails runs the test. It reports whether the test fails in the same way, and returns the
	// decisions that matched a frame, with their fingerprints.
	Fails([]Decision) (matched []Decision, same bool)
	// AllFrames is Fails with the detail EveryFrame. It returns nil if the test does not fail in the same way.
	AllFrames([]Decision) []Decision
	// More reports whether another run is allowed.
	More() bool
}

// Shrunk is the result of [Shrink].
type Shrunk struct {
	Decisions  []Decision
	Done       bool   // no single decision can be left out; false: the runs were used up
	Delayed    string // the losses that late frames have replaced, as in "3 by drop"; empty: none
	Unreliable bool   // the test failed with frames identified by fingerprint, but not by number
}

// Shrink searches for the decisions of a failed run that the failure needs.
func Shrink(all []Decision, p Program) (s Shrunk) {
	least, done := minimize(all, p.Fails, p.More)
	if m := (minimizer{least, p.Fails, p.More}); done && m.skipFaults() {
		least, done = minimize(m.list, p.Fails, p.More)
	}
	if m := (minimizer{least, p.Fails, p.More}); done && m.unsplit() {
		least, done = minimize(m.list, p.Fails, p.More)
	}
	if done && slices.ContainsFunc(least, Decision.isDrawn) {
		least, done = minimizeJitter(least, p)
	}
	if done {
		before := least
		least, done = delayLosses(least, p.AllFrames, p.Fails, p.More)
		s.Delayed = fewerLosses(before, least)
	}
	// The final list has numbers, and a fingerprint can change where the number does not.
	failsByNumber := func(ds []Decision) ([]Decision, bool) { return p.Fails(WithoutFingerprints(ds)) }
	if len(least) > 0 {
		_, same := failsByNumber(least)
		s.Unreliable = !same
	}
	if done && len(least) > 1 {
		least, done = minimize(least, failsByNumber, p.More)
	}
	s.Decisions, s.Done = WithoutFingerprints(least), done
	return s
}

// minimizeJitter searches for the frames whose jitter the failure needs, if the jitter of all
// frames of a direction is one decision in the list. If it is interrupted and has a longer list, it
// returns the given one.
func minimizeJitter(some []Decision, p Program) (least []Decision, done bool) {
	frames := p.AllFrames(some)
	if frames == nil {
		return some, false
	}
	frames = slices.DeleteFunc(frames, func(d Decision) bool { return d.IsJitter() && d.arg == noJitter })
	if least, done = minimize(frames, p.Fails, p.More); len(least) > len(some) && !done {
		return some, false
	}
	return least, done
}

// WithoutFingerprints returns a copy of ds that identifies frames by number only.
func WithoutFingerprints(ds []Decision) []Decision {
	ds = slices.Clone(ds)
	for i := range ds {
		ds[i].byFingerprint = frameID{}
	}
	return ds
}

// minimize searches for decisions of a failed run that can be left out. It returns a list from
// which no single decision can be left out; a shorter list may exist all the same. The function
// fails runs the program with the given decisions. It reports whether the program fails in the same
// way, and returns the decisions that matched a frame. The function more reports whether another
// run is allowed. If it is not, minimize returns its best list so far, and done is false.
//
// This is the delta debugging of Zeller and Hildebrandt, without the half of it that tries small
// parts alone. Before that, minimize tries to leave out whole kinds: most decisions are jitter, and
// most failures do not need it. If a failure needs jitter, the other kinds are reduced first. If
// every frame has its jitter in the list, each part of the list has some, and cannot be left out.
// Each [Fault] is tried before the frames, because it takes the decisions about many frames with it.
func minimize(all []Decision, fails func([]Decision) ([]Decision, bool), more func() bool) (least []Decision, done bool) {
	m := &minimizer{all, fails, more}
	if m.try(nil) {
		return nil, true
	}
	m.tryWithout(Decision.IsStall)
	for _, what := range []string{whatJitter, whatLate, whatFlip, whatTwice, whatAfter, whatLost} {
		m.tryWithout(func(d Decision) bool { return d.what == what })
	}
	m.reduce(each(Decision.IsFault))
	m.reduceStalls()
	if slices.ContainsFunc(m.list, Decision.IsJitter) {
		m.reduce(each(func(d Decision) bool { return !d.IsJitter() }))
	}
	m.reduce(each(func(Decision) bool { return true }))
	return m.list, more()
}

// A minimizer has the arguments of minimize.
type minimizer struct {
	list  []Decision // the shortest list so far
	fails func([]Decision) ([]Decision, bool)
	more  func() bool
}

// try reports whether the program fails with a shorter list, and then keeps that list.
func (m *minimizer) try(ds []Decision) bool {
	if len(ds) == len(m.list) || !m.more() {
		return false
	}
	matched, ok := m.fails(ds)
	switch {
	case !ok:
		return false
	case len(matched) > len(ds): // must not happen, and would make the search endless
		matched = ds
	}
	m.list = matched
	return true
}

func (m *minimizer) tryWithout(omit func(Decision) bool) {
	m.try(slices.DeleteFunc(slices.Clone(m.list), omit))
}

// A grouping divides some decisions of a list into groups, which are left out as a whole. It returns
// the indexes of each group's decisions.
type grouping func([]Decision) [][]int

// each returns the grouping in which each selected decision is a group.
func each(selected func(Decision) bool) grouping {
	return func(ds []Decision) (groups [][]int) {
		for i, d := range ds {
			if selected(d) {
				groups = append(groups, []int{i})
			}
		}
		return groups
	}
}

// reduce leaves out fewer and fewer groups at a time, until no single group can be left out.
func (m *minimizer) reduce(group grouping) {
	groups := group(m.list)
	for size := (len(groups) + 1) / 2; m.more(); size = max(1, min(size, len(groups)+1)/2) {
		shortened := false
		for at := 0; at < len(groups) && m.more(); {
			if m.try(without(m.list, groups[at:min(at+size, len(groups))])) {
				shortened, groups = true, group(m.list)
			} else {
				at += size
			}
		}
		if size <= 1 && !shortened || len(m.list) < 2 {
			return
		}
	}
}

// IsJitter reports whether d is a line "jitter", about one frame or about all.
func (d Decision) IsJitter() bool { return d.what == whatJitter }

func countOf(ds []Decision, of func(Decision) bool) (n int) {
	for _, d := range ds {
		if of(d) {
			n++
		}
	}
	return n
}

// without returns ds without the decisions of some groups.
func without(ds []Decision, groups [][]int) (rest []Decision) {
	omitted := make([]bool, len(ds))
	for _, i := range slices.Concat(groups...) {
		omitted[i] = true
	}
	for i, d := range ds {
		if !omitted[i] {
			rest = append(rest, d)
		}
	}
	return rest
}
