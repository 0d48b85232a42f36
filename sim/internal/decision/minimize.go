package decision

import "slices"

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
func minimize(all []Decision, fails func([]Decision) ([]Decision, bool), more func() bool) (least []Decision, done bool) {
	try := func(ds []Decision) bool {
		if len(ds) == len(all) || !more() {
			return false
		}
		matched, ok := fails(ds)
		switch {
		case !ok:
			return false
		case len(matched) > len(ds): // must not happen, and would make the search endless
			matched = ds
		}
		all = matched
		return true
	}
	if try(nil) {
		return nil, true
	}
	for _, what := range []string{whatJitter, whatLate, whatFlip, whatTwice, whatAfter, whatLost} {
		try(slices.DeleteFunc(slices.Clone(all), func(d Decision) bool { return d.what == what }))
	}
	// reduce leaves out smaller and smaller parts of the decisions for which the function of
	// returns true. It returns false if no more runs are allowed.
	reduce := func(of func(Decision) bool) (done bool) {
		n := countOf(all, of)
		for size := (n + 1) / 2; more(); size = max(1, min(size, n+1)/2) {
			some := false
			for at := 0; at < n; n = countOf(all, of) {
				if try(without(all, of, at, at+size)) {
					some = true
				} else {
					at += size
				}
			}
			if size == 1 && !some || len(all) < 2 {
				return more()
			}
		}
		return false
	}
	if slices.ContainsFunc(all, Decision.IsJitter) {
		reduce(func(d Decision) bool { return !d.IsJitter() })
	}
	done = reduce(func(Decision) bool { return true })
	return all, done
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

// without returns ds without some of the decisions for which the function of returns true: those
// with the indexes from begin to end-1 among them.
func without(ds []Decision, of func(Decision) bool, begin, end int) []Decision {
	n := -1
	return slices.DeleteFunc(slices.Clone(ds), func(d Decision) bool {
		if !of(d) {
			return false
		}
		n++
		return begin <= n && n < end
	})
}
