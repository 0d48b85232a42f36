package runner

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/seeded"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// failAfterPreemption is the body of a child whose seed preempts a goroutine, and which fails
// unless a replay leaves that preemption out.
func failAfterPreemption(t *testing.T) {
	stall := decision.Stall{Kind: decision.Preempted, Visit: decision.Visit{File: "x.go", Line: 1, Number: 1}, Duration: time.Millisecond}
	r := NewRun(flags.seed.n)
	if l := ReplayList(t); l != nil {
		r.decisions.Replay(l)
	}
	defer r.Record(t)()
	if r.decisions.ReplaysStalls() && r.decisions.ListedStall(stall.Visit) == 0 {
		return
	}
	r.decisions.RecordStall(stall, 0)
	FailSeed("wrong")
	t.Fail()
}

// surveyOneSeed returns the only failure of a survey of seed 1.
func surveyOneSeed(t *testing.T) Failure {
	t.Helper()
	set(t, &flags.dir, t.TempDir())
	set(t, &flags.seed.n, 1)
	set(t, &flags.runs, 1)
	r := Survey(t)
	if len(r.Failures) != 1 || !strings.Contains(r.Failures[0].Cause[0], "preempted at x.go:1") {
		t.Fatalf("the result is %+v", r)
	}
	return r.Failures[0]
}

func TestCauseNamesTheFaultsOfHosts(t *testing.T) {
	for name, c := range map[string]struct {
		note func()
		want bool
	}{
		"no faults":                  {func() {}, false},
		"faults":                     {func() { NoteHostFaults(false); NoteHostLosses() }, true},
		"faults that lose nothing":   {func() { NoteHostFaults(false) }, false},
		"faults with their own seed": {func() { NoteHostFaults(true); NoteHostLosses() }, true},
		"faults in an earlier bubble": {func() {
			NoteHostFaults(true)
			NoteHostLosses()
			NoteBlindSpots(FixedSeeds)
			NoteOwnBubble()
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if searchID != "" {
				tell(seedMessage, fmt.Sprint(flags.seed.n))
				NoteOwnBubble()
				c.note()
				failAfterPreemption(t)
				return
			}
			if cause := surveyOneSeed(t).Cause; slices.Contains(cause, unlistedLosses) != c.want {
				t.Errorf("the cause is %q", cause)
			}
		})
	}
}

// A file that each run overwrites, such as the capture of Config.Pcap, is from the reported run.
func TestRepeatedSeedLeavesItsOwnFiles(t *testing.T) {
	const variable = "RINGTAIL_TEST_CAPTURE"
	if searchID != "" {
		tell(seedMessage, fmt.Sprint(flags.seed.n))
		must(os.WriteFile(os.Getenv(variable), fmt.Appendf(nil, "seed %d, replay %q", flags.seed.n, flags.replay), 0o666))
		failAfterPreemption(t)
		return
	}
	file := filepath.Join(t.TempDir(), "capture")
	t.Setenv(variable, file)
	surveyOneSeed(t)
	const want = `seed 1, replay ""`
	if got, err := os.ReadFile(file); string(got) != want {
		t.Errorf("the file holds %q, %v; want %q", got, err, want)
	}
}

func TestCauseWithoutDecisionsNamesOwnFaults(t *testing.T) {
	for losesFrames, want := range map[bool]string{true: unlistedLosses, false: unlistedDelays} {
		got := bubbleHosts{hasFaults: true, losesFrames: losesFrames}.cause(nil, false)
		if !slices.Equal(got, []string{noPreemption, want}) {
			t.Errorf("the cause is %q", got)
		}
	}
}

// Package ringtailtest knows what its network has lost, so the cause needs no guess about Config.Faults.
func TestCauseTrustsTheReportOfALink(t *testing.T) {
	const canLose, hasLost = "the link can lose packets", "it has lost three"
	link := func(test, lost string) seeded.Link { return seeded.Link{Test: test, Lost: lost} }
	for name, c := range map[string]struct {
		before, after seeded.Link // the failure
		inEverySeed   bool
		want          string
		hasStory      bool
	}{
		"nothing was lost":             {link("T", canLose), link("T", ""), false, "", true},
		"losses":                       {link("T", canLose), link("T", hasLost), false, hasLost, true},
		"losses in every seed":         {link("T", canLose), link("T", hasLost), true, ruleOutFaults, true},
		"a partition in every seed":    {link("T", ""), link("T", hasLost), true, hasLost, true},
		"the report of a later run":    {link("T", canLose), link("U", hasLost), false, canLose, false},
		"a later run that has passed":  {link("T", canLose), seeded.Link{}, false, canLose, false},
		"hosts that the test has made": {seeded.Link{}, seeded.Link{}, false, unlistedLosses, false},
	} {
		var child childResult
		child.add(faultsMessage, "true")
		child.add(lossesMessage, "")
		before, _ := json.Marshal(c.before)
		after, _ := json.Marshal(c.after)
		child.add(linkMessage, string(before))
		child.add(failureMessage, "wrong")
		child.add(linkMessage, string(after))
		hosts := child.last.hosts
		if got := strings.Join(hosts.cause(nil, c.inEverySeed)[1:], "\n"); got != c.want || hosts.hasStory != c.hasStory {
			t.Errorf("%s: the cause is %q, and hasStory is %t", name, got, hosts.hasStory)
		}
	}
}
