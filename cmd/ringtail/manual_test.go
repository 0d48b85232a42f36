package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The lists of docs/reference/command.md, counters.md and settings.md have what the program has, and nothing else.
func TestManualLists(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Slow(t, "an inventory of the whole command")
	var page []byte
	for _, name := range []string{"command.md", "counters.md", "settings.md"} {
		text, err := os.ReadFile("../../docs/reference/" + name)
		if err != nil {
			t.Fatal(err)
		}
		page = append(page, text...)
	}
	var all strings.Builder
	add := func(format string, args ...any) { fmt.Fprintf(&all, format+"\n", args...) }
	listCommands(add)
	listLibraryFlags(t, add)
	listMetrics(t, add)
	listExitCodes(t, add)
	for heading, line := range map[string]string{
		"Commands":   `command (\w+)`,
		"Exit codes": `exit code (\d+) .*`,
		"Faults":     `faults key (\w+)`,
		"Metrics":    `metric ringtail_(\w+?)(?:_total, counter|, gauge)`,
	} {
		want := map[string]bool{}
		for _, m := range regexp.MustCompile("(?m)^"+line+"$").FindAllStringSubmatch(all.String(), -1) {
			want[m[1]] = true
		}
		got := listed(string(page), heading)
		if len(want) == 0 || !maps.Equal(got, want) {
			t.Errorf("the reference, under %q, lists\n\t%s\nbut the program has\n\t%s", heading, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
		}
	}
}

// listed returns the words in backquotes of the list under a heading. A word that ends with _ is the
// prefix of the others in its item.
func listed(page, heading string) map[string]bool {
	_, section, _ := strings.Cut(page, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	words := map[string]bool{}
	for _, item := range regexp.MustCompile(`(?m)^- .*(\n  .*)*`).FindAllString(section, -1) {
		prefix := ""
		for _, m := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(item, -1) {
			if strings.HasSuffix(m[1], "_") {
				prefix = m[1]
			} else {
				words[prefix+m[1]] = true
			}
		}
	}
	return words
}
