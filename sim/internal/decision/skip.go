package decision

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Some faults of sim.Chaos matter only by the time that they cost. A program that was killed is behind
// afterwards, and so a later fault hits it at the right moment. Such a line cannot be left out, but it
// misleads the reader. So Shrink replaces it by a skip, which makes the later faults come earlier.

// skipSuffix turns the ID of a fault into the ID of the skip that replaces it. A skip is a [Fault], and
// its Arg is the time that it skips.
const skipSuffix = "/skip"

// Skip returns how much earlier than planned the faults must come that follow the fault with an ID. It
// is 0 except in the replay of a shrunk list.
func (g *Log) Skip(id string, now int64) time.Duration {
	skip, err := time.ParseDuration(g.listedFaults[id+skipSuffix])
	if err != nil || skip <= 0 {
		return 0
	}
	g.RecordFault(skipFault(id, skip), now)
	return skip
}

func skipFault(id string, skip time.Duration) Fault {
	return Fault{ID: id + skipSuffix, Arg: skip.String(), Text: fmt.Sprintf("the later faults come %v earlier", skip)}
}

func (d Decision) isSkip() bool { return d.IsFault() && strings.HasSuffix(d.faultID, skipSuffix) }

// lastsText matches the part of a fault's sentence that has Fault.Lasts.
var lastsText = regexp.MustCompile(`, for (\d+\.\d+s)"?$`)

// lasts returns Fault.Lasts to a millisecond, and 0 for other decisions.
func (d Decision) lasts() time.Duration {
	m := lastsText.FindStringSubmatch(d.note)
	if m == nil || !d.IsFault() {
		return 0
	}
	lasts, _ := time.ParseDuration(m[1]) // 0 if it is too long
	return lasts
}

func hasDuration(d Decision) bool { return d.lasts() > 0 }

// skipTries is how many skips are tried for one fault. The first has the fault's duration. The others
// are random, because the time for recovery and for the retries of clients is unknown.
const skipTries = 24

// skipFaults replaces faults of a minimal list by skips, as far as the program fails in the same way,
// and reports whether it has replaced any.
func (m *minimizer) skipFaults() (replaced bool) {
	random := rand.New(rand.NewPCG(0, 0))
	for i := len(m.list) - 1; i >= 0; i-- { // from the end, so that a success leaves the next indexes valid
		if i >= len(m.list) || !hasDuration(m.list[i]) || !slices.ContainsFunc(m.list[i+1:], hasDuration) {
			continue
		}
		lasts := m.list[i].lasts()
		for try, skip := 0, lasts; try < skipTries && m.more(); try++ {
			if matched, ok := m.fails(withSkip(m.list, i, skip)); ok {
				m.list, replaced = matched, true
				break
			}
			skip = time.Microsecond + time.Duration(random.Int64N(2*int64(lasts))).Truncate(time.Microsecond)
		}
	}
	return replaced
}

// withSkip returns ds with a skip in place of the fault at index i.
func withSkip(ds []Decision, i int, skip time.Duration) []Decision {
	// A fault during recovery has no place in the plan. Its skip joins that of the fault before it.
	id := strings.TrimRight(ds[i].faultID, "+")
	sameID := func(d Decision) bool { return d.faultID == id+skipSuffix }
	if earlier := slices.IndexFunc(ds, sameID); earlier >= 0 {
		skip += ds[earlier].delay()
	}
	fault := skipFault(id, skip)
	before, after := slices.DeleteFunc(slices.Clone(ds[:i]), sameID), slices.DeleteFunc(slices.Clone(ds[i+1:]), sameID)
	return slices.Concat(before, []Decision{fault.decision(ds[i].when)}, after)
}
