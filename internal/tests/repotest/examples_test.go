package repotest

import (
	"go/doc"
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// TestExamplesAreWholePrograms checks the examples that new users read first. pkg.go.dev shows an
// example as a program that can be copied only if it uses no helper from another file.
func TestExamplesAreWholePrograms(t *testing.T) {
	found := 0
	for _, f := range repo(t).files {
		if !f.test || (f.pkg != "" && f.pkg != "api") {
			continue
		}
		// Package doc needs resolved identifiers, which the tree does not have.
		resolved, err := parser.ParseFile(token.NewFileSet(), f.name, f.data, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, example := range doc.Examples(resolved) {
			found++
			if example.Play == nil {
				t.Errorf("%s: Example%s uses a name from another file, which its readers cannot see", f.name, example.Name)
			}
		}
	}
	if found == 0 {
		t.Error("no example was found: the check reads nothing")
	}
}

// TestExamplesHaveAShortHelp checks the programs that users copy.
func TestExamplesHaveAShortHelp(t *testing.T) {
	found := 0
	for _, f := range repo(t).files {
		code := string(f.data)
		if f.test || !strings.HasPrefix(f.name, "examples/") || !strings.Contains(code, ".RegisterAllFlags(") {
			continue
		}
		if found++; !strings.Contains(code, ".Usage = ringtail.Usage(") {
			t.Errorf("%s: the host's flags bury the program's own in its help: use ringtail.Usage", f.name)
		}
	}
	if found == 0 {
		t.Error("no example was found: the check reads nothing")
	}
}
