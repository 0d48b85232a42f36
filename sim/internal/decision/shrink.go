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
	each := p.AllFrames(some)
	if each == nil {
		return some, false
	}
	each = slices.DeleteFunc(each, func(d Decision) bool { return d.IsJitter() && d.arg == noJitter })
	if least, done = minimize(each, p.Fails, p.More); len(least) > len(some) && !done {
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
