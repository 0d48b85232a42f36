package tcpconn

import (
	"slices"
	"sort"
)

// gaps records what has arrived out of order, and what to report of it.
type gaps struct {
	spans     []span   // behind gaps, in order; none touches another
	recent    [4]int64 // a position in each of the spans that have changed last, the latest first
	duplicate span     // that the next acknowledgement reports; empty: none
}

// A span is the positions from start up to end, which is not included.
type span struct{ start, end int64 }

const (
	// maxSpans bounds the time for a segment that arrives out of order. It allows the loss of every second segment of 11 MB.
	maxSpans = 4096
	// fewSpans is the bound while memory is exhausted: a span of one byte takes 16.
	fewSpans = 64
)

// findSpan returns the index of the first span that ends at a position or later.
func (g *gaps) findSpan(at int64) int {
	return sort.Search(len(g.spans), func(i int) bool { return g.spans[i].end >= at })
}

// addSpan records positions behind a gap. It returns false if that would make more than most spans.
func (g *gaps) addSpan(s span, most int) bool {
	i := g.findSpan(s.start)
	j, joined := i, s
	for ; j < len(g.spans) && g.spans[j].start <= s.end; j++ {
		old := g.spans[j]
		if both := (span{max(s.start, old.start), min(s.end, old.end)}); both.start < both.end {
			g.duplicate = both
		}
		joined = span{min(joined.start, old.start), max(joined.end, old.end)}
	}
	if i == j && len(g.spans) >= most {
		return false
	}
	g.spans = slices.Replace(g.spans, i, j, joined)
	n := 0
	for n < len(g.recent)-1 && (g.recent[n] < joined.start || g.recent[n] >= joined.end) {
		n++
	}
	copy(g.recent[1:], g.recent[:n])
	g.recent[0] = s.start
	return true
}

// joinSpans removes the spans that the stream has reached, and returns its end with them.
func (g *gaps) joinSpans(end int64) int64 {
	n := 0
	for ; n < len(g.spans) && g.spans[n].start <= end; n++ {
		end = max(end, g.spans[n].end)
	}
	if n == len(g.spans) {
		g.spans = nil
	} else {
		g.spans = slices.Delete(g.spans, 0, n) // so the capacity remains that of the memory
	}
	return end
}

// putBlocks adds up to n SACK blocks to a segment: a duplicate first (RFC 2883, section 4), then the spans that have
// changed last (RFC 2018, section 4), and then the lowest ones, which the sender needs most.
func (g *gaps) putBlocks(s *Segment, n int) {
	first := 0
	put := func(p span) {
		if b := (Block{uint32(p.start), uint32(p.end)}); s.Blocks < n && !slices.Contains(s.SACK[first:s.Blocks], b) {
			s.SACK[s.Blocks] = b
			s.Blocks++
		}
	}
	if g.duplicate.start < g.duplicate.end {
		put(g.duplicate)
		g.duplicate, first = span{}, 1
	}
	if len(g.spans) == 0 {
		return
	}
	for _, at := range g.recent {
		if i := g.findSpan(at + 1); i < len(g.spans) && g.spans[i].start <= at {
			put(g.spans[i])
		}
	}
	for _, p := range g.spans[:min(n, len(g.spans))] {
		put(p)
	}
}

// dropGaps drops what has arrived out of order.
func (r *receiver) dropGaps() {
	r.spans, r.end = nil, max(min(r.end, r.next), r.start)
	r.drop(r.start)
}
