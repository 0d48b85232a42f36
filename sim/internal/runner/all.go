package runner

import (
	"os"
	"regexp"
	"slices"
	"strings"
)

// AllFlag is the flag that runs existing tests in worlds, as "ringtail sim test" and this package pass it on.
const AllFlag = "-sim.all"

// Uncontained begins the reason for which an existing test is skipped, if the test has not skipped itself.
const Uncontained = "the simulator cannot contain the test: "

// All reports whether the command line has AllFlag. Unlike the other flags, it is known before they are parsed.
func All() bool { return slices.Contains(os.Args[1:], AllFlag) }

// allFlags returns the flags that a child or a printed command needs to run an existing test as this process does.
func allFlags() []string {
	if !All() {
		return nil
	}
	if skip := testFlag("test.skip"); skip != "" {
		return []string{AllFlag, "-test.skip=" + skip}
	}
	return []string{AllFlag}
}

// withSubtests returns the pattern that selects a top-level test, and those of its subtests that the pattern run selects.
// exact selects the whole test.
func withSubtests(name, exact, run string) string {
	var patterns []string
	for _, alternative := range splitPattern(run, '|') {
		levels := splitPattern(alternative, '/')
		if matches, _ := regexp.MatchString(levels[0], name); !matches {
			continue
		}
		if len(levels) == 1 {
			return exact
		}
		levels[0] = exact
		patterns = append(patterns, strings.Join(levels, "/"))
	}
	if len(patterns) == 0 {
		return exact
	}
	return strings.Join(patterns, "|")
}

// splitPattern splits a value of -run at each separator outside of brackets and parentheses, as package testing does.
func splitPattern(pattern string, separator byte) (parts []string) {
	brackets, parentheses, begin := 0, 0, 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '[':
			brackets++
		case c == ']':
			brackets = max(0, brackets-1)
		case brackets > 0:
		case c == '(':
			parentheses++
		case c == ')':
			parentheses--
		case c == separator && parentheses == 0:
			parts = append(parts, pattern[begin:i])
			begin = i + 1
		}
	}
	return append(parts, pattern[begin:])
}
