package variables

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	// These and Build.FlagsWithValue are the flags of go test. All others belong to the test binary, and no package may follow them.
	flagsWithoutValue = strings.Fields(`a artifacts asan benchmem buildvcs c cover failfast fullpath json linkshared modcacherw
		msan n race short trimpath v work x`)

	// selectingFlags decide which packages and files a build has.
	selectingFlags = []string{"asan", "mod", "modfile", "msan", "race", "tags"}
)

// A commandLine is what the rewriting needs to know about the arguments of go test.
type commandLine struct {
	packages  []string
	selecting []string // flags for go list
	toolexec  string
	gcflags   []string // the values, in their order
	end       int      // the position in the arguments after the last -toolexec or -gcflags
}

// parseCommandLine reads the words of GOFLAGS and the arguments as go test does.
func (b Build) parseCommandLine(args []string) (line commandLine) {
	for _, word := range b.GOFLAGS {
		name, value, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		line.setTool(name, value)
	}
	packagesEnded := false
	for i := 0; i < len(args) && args[i] != "--" && args[i] != "-args" && args[i] != "--args"; i++ {
		if !strings.HasPrefix(args[i], "-") {
			if !packagesEnded {
				line.packages = append(line.packages, args[i])
			}
			continue
		}
		first := i
		name, value, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		name = strings.TrimPrefix(name, "test.")
		takesValue := slices.Contains(b.FlagsWithValue, name)
		if takesValue && !hasValue {
			if i++; i == len(args) {
				break // go test reports the missing value
			}
			value = args[i]
		}
		if slices.Contains(selectingFlags, name) {
			line.selecting = append(line.selecting, args[first:i+1]...)
		}
		if line.setTool(name, value) {
			line.end = i + 1
		}
		isKnown := takesValue || slices.Contains(flagsWithoutValue, name)
		packagesEnded = packagesEnded || !isKnown || len(line.packages) > 0
	}
	return line
}

// setTool records a flag and reports true if it is -toolexec or -gcflags.
func (line *commandLine) setTool(name, value string) bool {
	switch name {
	case "toolexec":
		line.toolexec = value
	case "gcflags":
		line.gcflags = append(line.gcflags, value)
	default:
		return false
	}
	return true
}

// gcflagsFor returns the user's flags for compiling p. The go command uses only the last -gcflags that
// matches a package, so the one with the marker has to repeat them.
func (line commandLine) gcflagsFor(p *goPackage, dir string) (flags string) {
	for _, value := range line.gcflags {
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
