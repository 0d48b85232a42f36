package sim

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/ringtail-net/ringtail/internal/packettext"
)

// applyList makes a world apply the decisions of a list, and no others.
func (w *World) applyList(l *decisionList) {
	w.replay, w.list, w.matched = l.byFrame(), l, map[frameID]string{}
	w.minDelay = 0 // a decision may have any delay
}

// stale compares the decisions of the repeated list with the frames that were sent. It
// returns the number of decisions over single frames, the number of stale ones, and a text about the first of
// these.
//
// A decision is stale if its frame was not sent, or is another frame than the summary behind
// "#" in its line describes. A changed program, Go or gVisor causes this. Without a summary
// any frame of the number matches.
func (w *World) stale() (all, stale int, first string) {
	if w.list == nil {
		return 0, 0, ""
	}
	for _, d := range w.list.decisions {
		if d.isDrawn() {
			continue // any frame matches it
		}
		all++
		seen, sent := w.matched[d.frameID]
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

// reportStale logs stale decisions. A test of [Replay] fails if all are stale, because it
// tests nothing then. With -sim.replay the text also goes to standard error if the test passes
// without -v.
func (w *World) reportStale(t *testing.T) {
	t.Helper()
	all, stale, first := w.stale()
	if stale == 0 || reportsFailure { // frames are identified by fingerprint while a list is shrunk
		return
	}
	if stale == all && flags.replay == "" && !t.Failed() {
		t.Error(staleError(all, first))
		return
	}
	words := fmt.Sprintf("sim: decisions that no longer match their frames: %d of %d; the first:\n%s", stale, all, first)
	t.Log(words)
	if flags.replay != "" && !t.Failed() && !testing.Verbose() {
		fmt.Fprintln(os.Stderr, words) // the log of a test that passes is not shown
	}
}

func staleError(all int, first string) error {
	return errors.New(fmt.Sprintf("sim: the list no longer matches: it has %s, and none meets the frame that it was made for. The first:\n%s\n", plural(all, "decision"), first) +
		"Make the list anew from a run that fails. If the numbers are right all the same, remove what is behind # in its lines.")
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
