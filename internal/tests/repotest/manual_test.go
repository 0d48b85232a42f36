package repotest

import (
	"path"
	"strings"
	"testing"
)

func isGuide(name string) bool { return path.Dir(name) == "docs/guides" && path.Ext(name) == ".md" }

// A guide should have at most wantedWords, and fails above mostWords. Reference pages and internals have
// no limit, because readers search them.
const (
	wantedWords = 2500
	mostWords   = 2750
)

func TestGuidesAreShort(t *testing.T) {
	for _, f := range repo(t).texts {
		if !isGuide(f.name) {
			continue
		}
		switch n := len(strings.Fields(string(f.data))); {
		case n > mostWords:
			t.Errorf("%s has %d words, and should have at most %d: a guide covers one task. Split it, or move details to docs/reference", f.name, n, wantedWords)
		case n > wantedWords:
			t.Logf("%s has %d words, and should have at most %d", f.name, n, wantedWords)
		}
	}
}
