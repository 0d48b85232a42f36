package runner

import (
	"regexp"
	"strings"
)

// A Signature identifies a failure, so that two failures can be compared. It has the last line that
// the test had logged when its event loop found the failure, which is usually the first error: the place
// in the source, and the text without numbers, times and quoted words, because these change with
// fewer faults. If a panic ended the process before that, it has the text and place of the panic.
// It is empty if the test has not failed.
//
// The place alone is not enough: many tests have one line for all errors of a call, and a search
// for the cause of one would end at the cause of another. The last line has to stand for the error, because
// package testing does not distinguish errors from log lines.
type Signature string

// hasFailed is the line that a child prints when its event loop finds that the test has failed. The
// line before it is the error. (It may also be another text that the test has logged.)
const hasFailed = "sim: the test has failed"

var (
	errorLine   = regexp.MustCompile(`^\s+(\S+\.go:\d+): (.*)$`)
	fatalLine   = regexp.MustCompile(`^(?:panic|fatal error): .*`)
	stackPlace  = regexp.MustCompile(`^\t\S*?([^/\s]+\.go:\d+)(?: |$)`)
	runtimeFunc = regexp.MustCompile(`^(?:panic|runtime|testing|internal)[./(]`)
	quoted      = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	numberList  = regexp.MustCompile(`\[#(?:[ ,]+#)+\]`)
	numbers     = regexp.MustCompile(`(?:0x[0-9a-fA-F]+|\b[0-9a-f]{8,}(?:-[0-9a-f]{4,})*\b|\d+(?:\.\d+)?(?:h|m|s|ms|µs|ns)?)+`)
)

// SignatureOf returns the signature from the output of a test that was run with -test.v.
func SignatureOf(output string) Signature {
	last := Signature("")
	lines := strings.Split(output, "\n")
	for i, line := range lines {
		m := errorLine.FindStringSubmatch(line)
		switch {
		case m != nil && (strings.HasPrefix(m[2], hasFailed) || strings.HasPrefix(m[2], ReportBegin)):
			if last != "" {
				return last
			}
		case m != nil:
			last = Signature(m[1] + ": " + mask(m[2]))
		case fatalLine.MatchString(line):
			text, _, _ := strings.Cut(line, " [recovered")
			return Signature(mask(text) + panicPlace(lines[i+1:]))
		}
	}
	return last
}

// mask replaces the parts of an error that may differ between two runs.
func mask(text string) string {
	text = numbers.ReplaceAllString(quoted.ReplaceAllString(text, `"#"`), "#")
	return numberList.ReplaceAllString(text, "[#]")
}

// panicPlace returns the place of a panic in the source, from the first stack of a dump: the first
// function below the last call of panic that is not in runtime, testing or internal packages.
func panicPlace(dump []string) string {
	place, function, begun := "", "", false
	for _, line := range dump {
		switch m := stackPlace.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "goroutine "):
			begun = true
		case begun && line == "":
			return place
		case strings.HasPrefix(line, "panic("):
			place, function = "", ""
		case m == nil:
			function = line
		case begun && place == "" && function != "" && !runtimeFunc.MatchString(function):
			place = " at " + m[1]
		}
	}
	return place
}
