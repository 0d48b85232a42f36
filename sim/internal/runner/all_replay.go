package runner

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// replayRuns is how many seeds follow a replay that has passed, unless the flags choose the seeds.
const replayRuns = 100

// SearchAfterReplay makes a list of decisions a regression test under -sim.all. If the test passes
// with the list of -sim.replay, SearchAfterReplay searches it and returns true. The pass alone
// proves little, whether or not the decisions still match: an edit may only have moved the race.
//
// It returns false if the caller must run the test, which then fails in this process, where a
// debugger can watch. The trial runs in a child, because a test may change the directory and the
// environment that the children of the search inherit, or keep a file locked.
func SearchAfterReplay(t *testing.T) bool {
	t.Helper()
	if !isPlainReplay() || !replayPasses(t) {
		return false
	}
	t.Log("sim: the replay passes, but an edit may only have moved the failure, so a search follows")
	before, start := flags, listedStart
	defer func() { flags, listedStart = before, start }()
	flags.replay, listedStart = "", time.Time{}
	if !choosesSeeds() {
		flags.runs = replayRuns
	}
	announce([]string{t.Name()})
	SurveyExisting(t)
	return true
}

// isPlainReplay reports whether the user has given -sim.replay, and has neither asked for the files
// of that one run nor added a flag that contradicts it.
func isPlainReplay() bool {
	return flags.replay != "" && searchID == "" &&
		flags.record == "" && flags.report == "" && flags.shrink == "" && flags.search == 0
}

// replayPasses reports whether the test passes with the list of -sim.replay. If the test leaves the
// same helpers without the list, only the search can judge them, so they don't count here.
func replayPasses(t *testing.T) bool {
	t.Helper()
	s := newShrinker(t, flags.replay, ReplayList(t))
	_, output := s.start()
	if s.want == "" {
		printLog(t, childResult{output: output})
		return true
	}
	leaks := strings.Split(string(s.want), leakSeparator)
	if slices.ContainsFunc(leaks, func(leak string) bool { return !mayBeHelper(leak) }) {
		return false
	}
	_, without, _ := s.run(nil, failureVariable)
	return without == s.want
}
