package decision

import (
	"math"
	"slices"
	"time"
)

// reduceStalls leaves out most stalls. A run has thousands of them, and each one shifts all that
// follows, so two goroutines may no longer meet once any earlier stall is left out. Delta debugging
// alone would keep most of them.
func (m *minimizer) reduceStalls() {
	m.cutStalls()
	m.stallOneLine()
	m.reduce(stallsByLine)
}

// cutStalls leaves out as many of the last stalls as possible. That does not change the run before
// them, so the last one that remains is usually what starts the failure. It then tries that one alone.
func (m *minimizer) cutStalls() {
	stalls := each(Decision.IsStall)
	for tooFew, enough := 0, len(stalls(m.list)); enough-tooFew > 1 && m.more(); {
		keep := (tooFew + enough) / 2
		if m.try(without(m.list, stalls(m.list)[keep:])) {
			enough = min(keep, len(stalls(m.list)))
		} else {
			tooFew = keep
		}
	}
	if left := stalls(m.list); len(left) > 1 {
		m.try(without(m.list, left[:len(left)-1]))
	}
}

// nearVisits is how many visits stallOneLine stalls before and after the given one.
const nearVisits = 1000

// stallOneLine tries to replace all stalls by a few at the line of the last one. Without the others,
// goroutines meet at other visits of that line. So it stalls every visit, and reduces that list.
func (m *minimizer) stallOneLine() {
	stalls := each(Decision.IsStall)(m.list)
	if len(stalls) <= maxSingleStalls || !m.more() {
		return
	}
	stall := m.list[stalls[len(stalls)-1][0]]
	last := stall.visit.Number
	dense := without(m.list, stalls)
	for n := last - min(last-1, nearVisits); n <= last+nearVisits; n++ {
		stall.visit.Number = n
		dense = append(dense, stall)
	}
	matched, ok := m.fails(dense)
	if !ok {
		return
	}
	other := &minimizer{matched, m.fails, m.more}
	other.cutStalls()
	other.reduce(each(Decision.IsStall))
	if len(other.list) < len(m.list) {
		m.list = other.list
	}
}

// stallsByLine is the grouping in which the stalls at one line of the source are a group.
func stallsByLine(ds []Decision) (groups [][]int) {
	groupOf := map[string]int{}
	for i, d := range ds {
		if !d.IsStall() {
			continue
		}
		group, known := groupOf[d.visit.place()]
		if !known {
			group = len(groups)
			groupOf[d.visit.place()] = group
			groups = append(groups, nil)
		}
		groups[group] = append(groups[group], i)
	}
	return groups
}

// maxVisitsPerRead is how often one read of a socket may visit its line.
const maxVisitsPerRead = 3

// unsplit leaves out the split reads that only keep the numbers of later stalls, and reports whether
// there were any. A split makes the program read once more, so without it a stall at that line has to
// come at an earlier visit.
func (m *minimizer) unsplit() (changed bool) {
	for i := len(m.list) - 1; i >= 0; i = min(i, len(m.list)) - 1 {
		for visits := uint64(1); visits <= maxVisitsPerRead; visits++ {
			if ds, ok := withoutSplit(m.list, i, visits); ok && m.try(ds) {
				changed = true
				break
			}
		}
	}
	return changed
}

// withoutSplit returns a copy of ds without the split i, in which the later stalls at its line come
// so many visits earlier. It reports false if that is no split, or if there are no such stalls.
func withoutSplit(ds []Decision, i int, visits uint64) (_ []Decision, ok bool) {
	split := ds[i]
	ds = slices.Delete(slices.Clone(ds), i, i+1)
	for j, d := range ds {
		if d.IsStall() && split.splitsAt(d.visit) && d.when >= split.when && d.visit.Number > visits {
			ds[j].visit.Number -= visits
			ok = true
		}
	}
	return ds, ok
}

// briefStall lets the other goroutines go first, but outlasts no sleep or timeout.
const briefStall = time.Microsecond

// LongestStall returns the duration of the longest [Stall] in ds, or 0.
func LongestStall(ds []Decision) (longest time.Duration) {
	for _, d := range ds {
		if d.IsStall() {
			longest = max(longest, d.delay())
		}
	}
	return longest
}

// ShortenStalls scales all stalls of a failure down by one factor, as far as p still fails, but
// not below a microsecond for the longest. The result is at most an eighth too long. done is false
// if the runs were used up before that.
func ShortenStalls(ds []Decision, p Program) (least []Decision, done bool) {
	least = ds
	tooShort, enough := briefStall, LongestStall(ds)
	for try := briefStall; enough > tooShort+tooShort/8; try = geometricMean(tooShort, enough) {
		if !p.More() {
			return least, false
		}
		if matched, same := p.Fails(scaleStalls(ds, try)); same {
			least, enough = WithoutFingerprints(matched), try
		} else {
			tooShort = try
		}
	}
	return least, true
}

func geometricMean(a, b time.Duration) time.Duration {
	return time.Duration(math.Sqrt(float64(a) * float64(b)))
}

// scaleStalls returns a copy of ds whose stalls keep their proportions, with this longest one.
func scaleStalls(ds []Decision, longest time.Duration) []Decision {
	before := LongestStall(ds)
	ds = slices.Clone(ds)
	for i, d := range ds {
		if d.IsStall() {
			ds[i].arg = max(1, d.delay()*longest/before).String()
		}
	}
	return ds
}
