package repotest

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// heuristic is a line of the list: a name in the code, what it does, and a test.
var heuristic = regexp.MustCompile(`^  - ([\w.]+): .+ \((\w+\.Test\w+)\)\.$`)

// TestHeuristicsNameTheirTests checks the list in the comment of package loop. To check that each test
// still fails without its heuristic, see the comment of this package.
func TestHeuristicsNameTheirTests(t *testing.T) {
	code, tests, list := map[string]bool{}, map[string]bool{}, ""
	for _, f := range repo(t).files {
		for _, name := range declarations(f) {
			if f.test {
				tests[path.Base(f.pkg)+"."+name] = true
			} else {
				code[name] = true
			}
		}
		if f.name == "stack/internal/loop/doc.go" {
			_, list, _ = strings.Cut(f.Doc.Text(), "# Heuristics")
		}
	}
	found := 0
	for line := range strings.SplitSeq(list, "\n") {
		if !strings.HasPrefix(line, " ") {
			continue
		}
		found++
		switch m := heuristic.FindStringSubmatch(line); {
		case m == nil:
			t.Errorf("%q: write a heuristic in one line, as \"name: what it does (package.Test).\"", line)
		case !code[m[1]]:
			t.Errorf("the heuristic %s is not in the code: rename it in package loop's list, or remove it", m[1])
		case !tests[m[2]]:
			t.Errorf("%s does not exist: name the test that fails without %s in package loop's list", m[2], m[1])
		}
	}
	if found == 0 {
		t.Error("package loop lists no heuristics")
	}
}
