package decision

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Many losses matter only by the time that they cost: the frame is sent again, and the program goes on
// later. No such line can be left out, because a timeout would not end, or two events would not meet. So
// Shrink replaces them by a late frame, and joins the delays of several frames in one line.
//
// The late frame gets a line "jitter", because the frames behind it then wait. With "after" or "late"
// its retransmission would overtake it, and no time would be lost.

// delayLosses replaces lost frames of a minimal list by late ones, as far as the program fails in the same
// way. For allFrames see [Program]. The other arguments and the results are as for minimize.
func delayLosses(ds []Decision, allFrames func([]Decision) []Decision, fails func([]Decision) ([]Decision, bool), more func() bool) (least []Decision, done bool) {
	var frames []Decision // of the run with ds; nil: not known yet
	try := func(other []Decision) bool {
		if !more() {
			return false
		}
		matched, ok := fails(other)
		if ok {
			ds, frames = matched, nil
		}
		return ok
	}
	for i := 0; i < len(ds) && more(); i++ {
		if ds[i].what != whatLost {
			continue
		}
		if frames == nil {
			frames = allFrames(ds)
		}
		for _, delay := range costs(ds[i], frames) {
			if try(withDelay(ds, i, delay)) {
				break
			}
		}
	}
	for i := 0; i < len(ds); {
		next := i + 1 + slices.IndexFunc(ds[i+1:], isDelay)
		if joined := isDelay(ds[i]) && next > i && (try(joinDelays(ds, next, i)) || try(joinDelays(ds, i, next))); !joined {
			i++
		}
	}
	return ds, more()
}

// costs returns the times that a loss may have cost, the likeliest first. frames has a line for each
// frame of the run.
func costs(lost Decision, frames []Decision) (delays []time.Duration) {
	var again, next time.Duration // until the first frame that arrives: with the same fingerprint, and any
	resent := false
	for _, f := range frames {
		if f.direction != lost.direction || f.when <= lost.when {
			continue
		}
		same := f.byFingerprint.fingerprint == lost.byFingerprint.fingerprint
		resent = resent || same
		if f.what != whatLost && next == 0 {
			next = f.when - lost.when
		}
		if f.what != whatLost && same && again == 0 {
			again = f.when - lost.when
		}
	}
	if resent && again == 0 { // the run has ended before a retransmission arrived; back-off would triple the time so far
		again = 3 * (frames[len(frames)-1].when - lost.when)
	}
	return slices.Compact(slices.DeleteFunc([]time.Duration{again, next}, func(d time.Duration) bool { return d == 0 }))
}

// withDelay returns ds with a delay in place of the loss at index i. It leaves out the losses of the
// frames that wait behind the late one.
func withDelay(ds []Decision, i int, delay time.Duration) []Decision {
	late := ds[i]
	late.what, late.arg = whatJitter, delay.String()
	rest := slices.DeleteFunc(slices.Clone(ds[i+1:]), func(d Decision) bool {
		return d.what == whatLost && d.direction == late.direction && d.when < late.when+delay
	})
	return slices.Concat(ds[:i], []Decision{late}, rest)
}

// joinDelays returns ds without the delay at index from, which is added to the one at index to.
func joinDelays(ds []Decision, to, from int) []Decision {
	ds = slices.Clone(ds)
	ds[to].arg = (ds[to].delay() + ds[from].delay()).String()
	return slices.Delete(ds, from, from+1)
}

// fewerLosses returns how many more losses one list has than another, by reason, as in "3 by drop".
func fewerLosses(before, after []Decision) string {
	var counts []string
	for _, reason := range losses {
		is := func(d Decision) bool { return d.what == whatLost && d.arg == reason }
		if n := countOf(before, is) - countOf(after, is); n > 0 {
			counts = append(counts, fmt.Sprintf("%d by %s", n, reason))
		}
	}
	return strings.Join(counts, ", ")
}

// isDelay reports whether d makes one frame take longer.
func isDelay(d Decision) bool { return d.IsJitter() && d.delay() > 0 }

// delay returns the argument of a line "jitter", of a [Stall] or of a skip, and 0 for the jitter of all frames.
func (d Decision) delay() time.Duration {
	delay, _ := time.ParseDuration(d.arg)
	return delay
}
