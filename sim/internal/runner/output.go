package runner

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// This file chooses the parts of a child's output that a reader sees. No result depends on them.

// seedText is what a test logs before each of several seeds.
func seedText(seed uint64) string { return fmt.Sprintf("sim: seed %d", seed) }

// seedOutput returns what the child has printed since it began its last seed.
func (c childResult) seedOutput() string {
	line := ": " + seedText(c.last.seed) + "\n"
	if i := strings.LastIndex(c.output, line); c.last.begun && i >= 0 {
		return c.output[i+len(line):]
	}
	return c.output
}

var (
	// testingLine matches the lines that package testing prints around the output of a test.
	testingLine = regexp.MustCompile(`(?m)^(?:=== |\s*--- |FAIL$).*\n`)

	// reportLine matches the beginning of the report, which follows the errors of a run.
	reportLine = regexp.MustCompile(`(?m)^\s*(?:\S+\.go:\d+: )?` + ReportBegin)
)

// log returns what the test has printed during the child's last seed, without the report.
func (c childResult) log() string {
	output := reportLine.Split(c.seedOutput(), 2)[0]
	return strings.TrimSpace(strings.ReplaceAll(testingLine.ReplaceAllString(output, ""), "\n    ", "\n"))
}

// runningTest matches the line that package testing prints when another test begins to log.
var runningTest = regexp.MustCompile(`^=== (?:RUN|NAME|CONT) +(\S+)`)

// failedTest returns the full name of the test or subtest that has logged the first error or has
// panicked, or "" if the output doesn't tell.
func (c childResult) failedTest() (name string) {
	output := c.seedOutput()
	if c.last.firstError == "" {
		isPanic := c.last.crash != "" || c.hasPanicked()
		if all := subtestLine.FindAllStringSubmatch(output, -1); len(all) > 0 && isPanic && all[len(all)-1][1] == "FAIL" {
			return all[len(all)-1][2] + "/" + all[len(all)-1][3] // a panic reports its test last
		}
		return ""
	}
	for line := range strings.Lines(output) {
		if m := runningTest.FindStringSubmatch(line); m != nil {
			name = m[1]
		} else if strings.TrimSpace(line) == c.last.firstError {
			return name
		}
	}
	return ""
}

// reportLines returns the lines of the last seed's output that begin with a prefix, apart from their indentation.
func (c childResult) reportLines(prefix string) (lines []string) {
	for line := range strings.Lines(c.seedOutput()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, prefix) {
			lines = append(lines, line)
		}
	}
	return lines
}

// wholeLog returns all that a child has printed about its failure, for the user who repeats one seed of an existing test.
func (c childResult) wholeLog() string {
	return strings.Join(slices.Concat([]string{c.log()}, c.reportLines("its identity: "), c.reportLines(UsePcap)), "\n")
}

// The list of failures shows maxOutputLines of a seed's output. At most maxLaterLines of them follow the first error.
const (
	maxOutputLines = 40
	maxLaterLines  = 10
)

// excerpt returns the part of a child's output that is about its failure.
func (c childResult) excerpt() string {
	log, _, _ := strings.Cut(c.log(), "\ngoroutine ") // the signature has the place of a panic
	lines := strings.Split(strings.TrimSpace(log), "\n")
	isError := func(line string) bool { return line != "" && strings.TrimSpace(line) == c.last.firstError }
	if last := slices.IndexFunc(lines, isError); last >= 0 {
		for last+1 < len(lines) && strings.HasPrefix(lines[last+1], " ") { // the error has several lines
			last++
		}
		lines = lines[:min(len(lines), last+1+maxLaterLines)]
	}
	if omitted := len(lines) - maxOutputLines; omitted > 0 {
		lines = slices.Replace(lines, 0, omitted, "("+plural(omitted, "earlier line")+")")
	}
	for _, note := range c.reportLines("note: ") {
		if !slices.Contains(lines, note) {
			lines = append(lines, note)
		}
	}
	return strings.Join(lines, "\n")
}
