package decision

import (
	"fmt"
	"regexp"

	"github.com/ringtail-net/ringtail/internal/packettext"
)

// Replay makes the run replay a list: [Direction.Next] returns its decisions from now on.
func (g *Log) Replay(l *List) { g.list, g.replay, g.matched = l, l.byFrame(), map[frameID]string{} }

// IsReplay reports whether Replay was called.
func (g *Log) IsReplay() bool { return g.list != nil }

// Stale compares the decisions of the replayed list with the frames that were sent. It
// returns the number of decisions about single frames, the number of stale ones, and a text about the first of
// these.
//
// A decision is stale if its frame was not sent, or is another frame than the summary behind
// "#" in its line describes. A changed program, Go or gVisor causes this. Without a summary
// any frame of the number matches.
func (g *Log) Stale() (all, stale int, first string) {
	if g.list == nil {
		return 0, 0, ""
	}
	for _, d := range g.list.Decisions {
		if d.isDrawn() {
			continue // any frame matches it
		}
		all++
		seen, sent := g.matched[d.frameID]
		if sent && (!isSummary.MatchString(d.note) || stablePart(seen) == stablePart(d.note)) {
			continue
		}
		if stale++; stale > 1 {
			continue
		}
		now := "that frame was not sent"
		if sent {
			now = "that frame is now " + seen
		}
		first = fmt.Sprintf("\t%v\n\t%s", d, now)
	}
	return all, stale, first
}

// summary returns the text behind "#" in the line of a decision.
func summary(frame []byte) string {
	line, _ := packettext.Describe(frame)
	return line
}

// isSummary matches what summary returns, but not a handwritten comment.
var isSummary = regexp.MustCompile(`^(?:(?:TCP|UDP) \S+:\d+ > \S+:\d+ .*len \d+(?: ".*")?|ARP request|ARP reply|(?:fragment|protocol \d+) \S+ > \S+|type [0-9a-f]{4})$`)

// randomNumbers matches the numbers that a host chooses at random: ports and sequence numbers.
var randomNumbers = regexp.MustCompile(`:\d+ | (?:seq|ack) \d+`)

// stablePart returns the part of a summary that is the same for other random numbers.
func stablePart(summary string) string { return randomNumbers.ReplaceAllString(summary, " ") }
