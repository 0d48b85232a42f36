package runner

import (
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// This file puts the cause of a failure into words. The faults of hosts in a test's own bubble are
// no decisions, so shrinking can't rule them out. A cause mentions only those that the run has had.

const (
	// noDecision is the cause of a failure that needs no decision.
	noDecision = "not an injected fault or delay: the seed also fails without any"

	// noPreemption replaces noDecision if hosts in a bubble have faults, because those faults remain.
	noPreemption = "not a preemption: the seed also fails without any"

	// otherChoices follows either if other seeds of an existing test pass.
	otherChoices = "look for a dependence on the order of a map, of select or of goroutines, on random numbers, or on the time of day"

	// unlistedLosses follows a cause if hosts that the test has opened itself can lose frames.
	unlistedLosses = "frames that Config.Faults has lost or delayed may be a cause too; only package sim lists them"

	// unlistedDelays replaces unlistedLosses if those hosts lose nothing.
	unlistedDelays = "perhaps frames that Config.Faults has delayed, reordered or duplicated; only package sim lists them"

	// ruleOutFaults replaces the guess that a particular loss is the cause, if every seed fails.
	ruleOutFaults = "every seed fails, so first try the test on a link without faults"

	// setSeeds precedes the seeds of the hosts. It promises no more, because go test doesn't seed the runtime.
	setSeeds = "to try the same faults under go test, where the run may differ, set Config.Seed of the hosts, in the order of Open:"

	// seeTheLog follows a cause in the summary, if package ringtailtest has described the failed run.
	seeTheLog = "the test's log tells what happened on the network"
)

// bubbleHosts is what a child has reported about the hosts of a bubble.
type bubbleHosts struct {
	seeds       []string    // see NoteHostSeed
	hasFaults   bool        // see NoteHostFaults
	needsSeeds  bool        // the search has chosen the seed of a host with faults
	losesFrames bool        // see NoteHostLosses
	link        seeded.Link // zero without package ringtailtest
	isLossless  bool        // the link loses nothing by itself, so any loss is the test's own doing, such as a partition
	hasStory    bool        // package ringtailtest has logged its report
}

// noteLink adds what package ringtailtest has reported: first what its link can do, and after a
// failure what the network has done.
func (h *bubbleHosts) noteLink(link seeded.Link) {
	h.hasStory = link.Test != "" && link.Test == h.link.Test
	if !h.hasStory {
		h.isLossless = link.Test != "" && link.Lost == ""
	}
	h.link = link
}

// losses returns what is known about lost frames, or "" if there can have been none.
func (h bubbleHosts) losses() string {
	if h.link.Test == "" && h.losesFrames {
		return unlistedLosses
	}
	return h.link.Lost
}

// mayMatter reports whether the hosts' faults may explain a failure.
func (h bubbleHosts) mayMatter() bool { return h.hasFaults || h.link.Lost != "" }

// cause returns the lines about the hosts' faults, if any, that follow the shrunk decisions.
func (h bubbleHosts) cause(ds []decision.Decision, inEverySeed bool) (lines []string) {
	add := func(text string) {
		if text != "" {
			lines = append(lines, strings.Split(strings.TrimSpace(text), "\n")...)
		}
	}
	switch {
	case len(ds) > 0:
		// A preemption changes which frames are lost, so a failure that needs a loss may seem to need
		// only the preemption. A link that cuts, on the other hand, cuts every segment.
		add(h.losses())
		return lines
	case !h.mayMatter():
		return nil
	}
	add(noPreemption)
	add(h.link.Cut)
	switch losses := h.losses(); {
	case losses == "" && h.link.Test == "":
		add(unlistedDelays)
	case losses != "" && inEverySeed && !h.isLossless:
		add(ruleOutFaults)
	default:
		add(losses)
	}
	if h.needsSeeds {
		add(setSeeds)
		lines = append(lines, h.seeds...)
	}
	return lines
}

// cause returns the shrunk decisions in words, and the possible causes that are no decisions.
func (s *shrinker) cause(ds []decision.Decision, inEverySeed bool) []string {
	lines := limitLines(decision.Sentences(ds))
	if len(ds) == 0 && !s.hosts.mayMatter() {
		lines = append(lines, noDecision)
	}
	return slices.Concat(lines, s.hosts.cause(ds, inEverySeed))
}

// where returns a line that names the subtest and the link of a child's failure, or "" if it has neither.
func (c childResult) where() string {
	link, test := c.last.hosts.link, c.failedTest()
	if link.Test != "" && (test == "" || test == link.Test) {
		return "in " + link.Test + ", whose link " + link.Description + "\n"
	}
	if strings.Contains(test, "/") {
		return "in " + test + "\n"
	}
	return ""
}
