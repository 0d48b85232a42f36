package repotest

import (
	"cmp"
	"flag"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// habits are six ways to write a comment sentence that has to be read twice. A
// pattern is matched against one sentence; some of what it finds is fine.
var habits = []struct {
	name    string
	pattern *regexp.Regexp
	instead string
}{
	{"who", regexp.MustCompile(`(?i)\bwhoever\b|\b(those|him|one|and|or|but|to|for|by|of|from|if|as|than|is) who\b|^who\b`),
		"name the subject: the caller, the driver, the peer"},
	{"nobody", regexp.MustCompile(`(?i)\b(nobody|somebody|anybody|everybody|noone|someone|anyone|everyone)('s)?\b`),
		"name the subject, or state the condition: if no read waits"},
	{"he", regexp.MustCompile(`\b([Hh]e|[Hh]im|[Hh]is|[Hh]imself)\b`),
		"a goroutine is it, or the caller"},
	{"says", regexp.MustCompile(`(?i)\b(says?|said|tells?|told|hears?|heard|knows?|knew|remembers?|forgets?)\b`),
		"code returns, reports, records, checks"},
	{"in vain", regexp.MustCompile(`(?i)\bin vain\b|\bis (no )?news\b|\b(see|sees|seen) to (it|that)\b`),
		"state what happens"},
	{"what", regexp.MustCompile(`^What\b[^?]*$`),
		"begin with the thing itself"},
}

// TestPlainWords lists sentences of comments that show one of the habits. It
// informs and does not fail: run it with -v, and grep for a package.
func TestPlainWords(t *testing.T) {
	if !testing.Verbose() || flag.Lookup("test.run").Value.String() == "" {
		t.Skip("a list, not a check: ask for it with -run PlainWords -v")
	}
	r := repo(t)
	type count struct{ sentences, found int }
	counts := map[string]*count{}
	for _, f := range r.files {
		c := counts[f.pkg]
		if c == nil {
			c = &count{}
			counts[f.pkg] = c
		}
		for _, group := range f.Comments {
			for _, s := range sentences(group.Text()) {
				c.sentences++
				for _, h := range habits {
					if h.pattern.MatchString(s) {
						c.found++
						t.Logf("%s: %q: %s\n\t%s", r.pos(f, group), h.name, h.instead, s)
						break
					}
				}
			}
		}
	}
	all := count{}
	for _, pkg := range slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b].found-counts[a].found, strings.Compare(a, b))
	}) {
		c := counts[pkg]
		all.sentences += c.sentences
		all.found += c.found
		if c.found > 0 {
			t.Logf("%-28s %4d of %4d sentences", or(pkg, "ringtail"), c.found, c.sentences)
		}
	}
	t.Logf("%d of %d sentences show a habit: internal/tests/repotest/words_test.go explains them", all.found, all.sentences)
	if all.sentences == 0 {
		t.Error("no comment was found: the check reads nothing")
	}
}

var sentenceEnd = regexp.MustCompile(`[.!?:]\s+`)

// sentences splits the text of a comment. Indented lines are examples and are
// left out.
func sentences(text string) []string {
	var all []string
	for _, paragraph := range strings.Split(text, "\n\n") {
		if strings.HasPrefix(paragraph, "\t") || strings.HasPrefix(paragraph, " ") {
			continue
		}
		for _, s := range sentenceEnd.Split(strings.Join(strings.Fields(paragraph), " "), -1) {
			if s != "" {
				all = append(all, s)
			}
		}
	}
	return all
}
