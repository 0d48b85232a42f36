package runner

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/sim/internal/preempt"
)

// A Signature identifies a failure, so that two failures can be compared. It has the test's first error: the place
// in the source, and the text without numbers, times and quoted words, because these change with fewer faults. For a
// panic it has the text and the place, and for a data race the places of the two accesses.
//
// The place alone is not enough: many tests have one line for all errors of a call, and a search
// for the cause of one would end at the cause of another.
type Signature string

var (
	errorPlace  = regexp.MustCompile(`^\S+\.go:\d+:`)
	fatalLine   = regexp.MustCompile(`(?m)^(?:\S*?|\S.*?\S)((?:panic|fatal error): .*)`) // the program may have left a line unfinished
	stackPlace  = regexp.MustCompile(`^\s+\S*?([^/\s]+\.go:\d+)(?: |$)`)
	runtimeFunc = regexp.MustCompile(`^\s*(?:panic|runtime|testing|internal)[./(]`)
	panicOfTest = regexp.MustCompile(`^panic: .* at \S+_test\.go:\d+$`)
	quoted      = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	numberList  = regexp.MustCompile(`\[#(?:[ ,]+#)+\]`)
	numbers     = regexp.MustCompile(`(?:0x[0-9a-fA-F]+|\b[0-9a-f]{8,}(?:-[0-9a-f]{4,})*\b|\d+(?:\.\d+)?(?:h|m|s|ms|µs|ns)?)+`)
)

// Under -sim.all, the error for a deadlock consists of a file and line, followed by one of these
// texts. They contain no digits, because a signature masks digits.
const (
	TimedOut       = ": test timed out after ten minutes of virtual time"
	StuckIn        = ": a goroutine is stuck for ever in "
	DidNotEnd      = ": the synctest bubble did not end"
	OnlyKeepAlives = DidNotEnd + ", and only the keep-alives of its hosts remain"
)

// BubbleDeadlock begins the panic with which Go reports a deadlock in a synctest bubble.
const BubbleDeadlock = "deadlock: "

// Ended is followed by an exit status. It stands for the error of a process that has failed without
// an error of its test, for example in TestMain or because it was killed.
const Ended = "the test binary has ended with "

// isExit reports whether the failure is only an exit status.
func (s Signature) isExit() bool { return strings.HasPrefix(string(s), Ended) }

// isCrash reports whether the failure has terminated its process, by a panic, a fatal error, or a
// deadlock.
func (s Signature) isCrash() bool {
	text := string(s)
	return strings.HasPrefix(text, "panic: ") || strings.HasPrefix(text, "fatal error: ") ||
		strings.HasSuffix(text, TimedOut) || strings.Contains(text, DidNotEnd)
}

// isPanicOfTest reports whether the failure is a panic at a line of a test file.
func (s Signature) isPanicOfTest() bool { return panicOfTest.MatchString(string(s)) }

// isDataRace reports whether the failure is a report of the race detector.
func (s Signature) isDataRace() bool { return strings.HasPrefix(string(s), dataRace) }

// isLeak reports whether the failure is a goroutine that is stuck after its test.
func (s Signature) isLeak() bool { return strings.Contains(string(s), StuckIn) }

// raceError is the error with which package testing fails a test if the race detector has printed a report.
const raceError = "race detected during execution of test"

// raceWarning begins a report of the race detector.
const raceWarning = "WARNING: DATA RACE\n"

// dataRace begins the signature for such a report.
const dataRace = "data race between "

// racedBeforeSkip reports whether the last seed had a data race before it met a limit of the
// simulator. Package testing would have reported the race only at the end of the test.
func (c childResult) racedBeforeSkip() bool {
	before, _, _ := strings.Cut(c.seedOutput(), Uncontained)
	return c.last.skipped && c.err != nil && strings.Contains(before, raceWarning)
}

// signature returns the signature of a child that has failed.
func (c childResult) signature() Signature { return Signature(c.describe(mask)) }

// headline is signature for readers, who need the numbers and the quoted words.
func (c childResult) headline() string { return c.describe(shorten) }

// describe returns a child's failure as one line, in which edit has changed the words of the test
// or of the panic. Only Go's runtime and the race detector cannot send messages, so their reports
// are taken from the output.
func (c childResult) describe(edit func(string) string) string {
	output := c.seedOutput()
	_, race, hasRace := strings.Cut(output, raceWarning)
	switch first := c.last.firstError; {
	case hasRace && strings.HasSuffix(first, raceError), c.racedBeforeSkip():
		return describeRace(race)
	case Signature(first).isExit():
		return first
	case first != "":
		place := errorPlace.FindString(first)
		return place + edit(first[len(place):])
	case len(c.last.leaks) > 0:
		return strings.Join(c.last.leaks, leakSeparator)
	case c.last.crash != "":
		return describeCrash(c.last.crash, edit)
	}
	if all := fatalLine.FindAllStringSubmatchIndex(output, -1); len(all) > 0 && !c.wasKilled() {
		return describeCrash(output[all[len(all)-1][2]:], edit) // the program may have logged a panic that it has recovered
	}
	return Ended + c.err.Error()
}

// mask replaces the parts of an error that may differ between two runs.
func mask(text string) string {
	text = numbers.ReplaceAllString(quoted.ReplaceAllString(text, `"#"`), "#")
	return numberList.ReplaceAllString(text, "[#]")
}

// maxHeadline is how many characters of an error a headline shows. The test's log has the rest.
const maxHeadline = 300

func shorten(text string) string {
	if runes := []rune(text); len(runes) > maxHeadline {
		return string(runes[:maxHeadline]) + "…"
	}
	return text
}

// describeCrash is [childResult.describe] for the report of a panic or a fatal error.
func describeCrash(report string, edit func(string) string) string {
	text, _, _ := strings.Cut(report, "\n")
	text, _, _ = strings.Cut(text, " [recovered")
	_, stack, _ := strings.Cut(report, "\ngoroutine ")
	stack, _, _ = strings.Cut(stack, "\n\n")
	if i := strings.LastIndex(stack, "\npanic("); i >= 0 { // the frames above it are deferred calls
		stack = stack[i:]
	}
	place := programPlace(stack)
	if strings.HasPrefix(text, "panic: "+BubbleDeadlock) { // its goroutine is blocked
		place = callerPlace(stack)
	}
	if place != "" {
		return edit(text) + " at " + place
	}
	return edit(text)
}

// describeRace is [childResult.describe] for a report of the race detector, which begins with the
// stacks of the two accesses. Either may come first.
func describeRace(report string) string {
	one, rest, _ := strings.Cut(report, "\n\n")
	other, _, _ := strings.Cut(rest, "\n\n")
	places := []string{callerPlace(one), callerPlace(other)}
	slices.Sort(places)
	return dataRace + strings.Join(places, " and ")
}

// callerPlace returns the innermost line of the program in the stack of an access or a wait, so
// that failures in two values of one type of the standard library differ.
func callerPlace(stack string) string {
	function := ""
	for line := range strings.SplitSeq(stack, "\n") {
		if m := stackPlace.FindStringSubmatch(line); m == nil {
			function = strings.TrimPrefix(strings.TrimSpace(line), "created by ")
		} else if file, _, _ := strings.Cut(m[1], ":"); preempt.InProgram(function, file) {
			return m[1]
		}
	}
	return programPlace(stack)
}

// programPlace returns the innermost line of a stack that is not in runtime, testing or internal packages, or "".
func programPlace(stack string) string {
	function := ""
	for line := range strings.SplitSeq(stack, "\n") {
		if m := stackPlace.FindStringSubmatch(line); m == nil {
			function = line
		} else if !runtimeFunc.MatchString(function) {
			return m[1]
		}
	}
	return ""
}
