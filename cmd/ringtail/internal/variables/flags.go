package variables

import (
	"path/filepath"
	"regexp"
	"strings"
)

// A CommandLine is what the rewriting needs to know about the arguments of go test, including those in GOFLAGS.
type CommandLine struct {
	Packages  []string
	Selecting []string // the flags that decide which packages and files the build has
	Toolexec  string
	Gcflags   []string // the values, in their order
}

// gcflagsFor returns the user's flags for compiling p. The go command uses only the last -gcflags that
// matches a package, so the one with the marker has to repeat them.
func (line CommandLine) gcflagsFor(p *goPackage, dir string) (flags string) {
	for _, value := range line.Gcflags {
		value = strings.TrimSpace(value)
		if value == "" || strings.HasPrefix(value, "-") {
			if len(p.Match) > 0 {
				flags = value
			}
		} else if pattern, rest, _ := strings.Cut(value, "="); p.matches(strings.TrimSpace(pattern), dir) {
			flags = rest
		}
	}
	return flags
}

// matches reports whether the pattern of a -gcflags selects p. A relative pattern begins in dir.
func (p *goPackage) matches(pattern, dir string) bool {
	first, _, _ := strings.Cut(filepath.ToSlash(pattern), "/")
	switch {
	case first == "." || first == "..":
		absolute, err := filepath.Abs(filepath.Join(dir, pattern))
		return err == nil && matches(filepath.ToSlash(absolute), filepath.ToSlash(p.Dir))
	case pattern == "all":
		return true
	case pattern == "std":
		return p.Standard
	case pattern == "work":
		return p.Module.Main
	}
	return matches(pattern, p.ImportPath)
}

// matches reports whether a path matches a pattern in which "..." is a wildcard. "a/..." also matches "a".
func matches(pattern, path string) bool {
	expression := regexp.QuoteMeta(pattern)
	if parent, ok := strings.CutSuffix(expression, `/\.\.\.`); ok {
		expression = parent + `(/.*)?`
	}
	matched, _ := regexp.MatchString("^"+strings.ReplaceAll(expression, `\.\.\.`, ".*")+"$", path)
	return matched
}
