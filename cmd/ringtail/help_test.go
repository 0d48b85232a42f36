package main

import (
	"flag"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestHelpFitsATerminal(t *testing.T) {
	topics := []string{"", "sim test"}
	for _, c := range newRoot(console{getenv: noEnv}).Commands() {
		if c.Name() != "completion" { // its text is cobra's
			topics = append(topics, c.Name())
		}
	}
	for _, topic := range topics {
		got := runLine("help " + topic)
		if got.code != 0 || got.out == "" {
			t.Errorf("help %s: %+v", topic, got)
		}
		for line := range strings.SplitSeq(got.out, "\n") {
			if utf8.RuneCountInString(line) > helpWidth {
				t.Errorf("help %s has a line of more than %d columns:\n%s", topic, helpWidth, line)
			}
		}
	}
}

func TestHelpHasTheSimulatorsFlags(t *testing.T) {
	help := runLine("sim test --help").out
	flag.VisitAll(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "sim.") && !strings.Contains(help, "\n  -"+f.Name+" ") {
			t.Errorf("the help lacks -%s", f.Name)
		}
	})
}
