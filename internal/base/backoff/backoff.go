// Package backoff disables a heuristic that fails, for longer after each failure:
//
//	if b.Try() {
//		b.End(spin()) // spin reports whether it has succeeded; if not, the next attempts are skipped
//	}
//
// A Backoff counts attempts, not time, so an idle program pays nothing. It belongs to one
// goroutine or lock.
package backoff

// A Backoff limits the cost of a heuristic that fails. After a failure it skips Min attempts, and
// after each further one twice as many, up to Max. A success halves the number.
type Backoff struct {
	Min, Max int

	skip int // how many attempts are still to be skipped
	next int // how many attempts the last failure has skipped, halved by each success since
}

// Try reports whether to apply the heuristic this time.
func (b *Backoff) Try() bool {
	if b.skip > 0 {
		b.skip--
		return false
	}
	return true
}

// End records whether the heuristic has succeeded.
func (b *Backoff) End(succeeded bool) {
	if succeeded {
		b.next /= 2
		return
	}
	b.next = min(max(2*b.next, b.Min), b.Max)
	b.skip = b.next
}
