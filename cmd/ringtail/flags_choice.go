package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringtail-net/ringtail/internal/base/spelling"
)

// A choice is a flag whose value is one of a few words.
type choice struct {
	value string
	of    []string
}

func (c *choice) Set(text string) error {
	text = spelling.Word(text)
	if !slices.Contains(c.of, text) {
		return fmt.Errorf("want %s", strings.Join(c.of, " or "))
	}
	c.value = text
	return nil
}

func (c *choice) String() string { return c.value }
func (c *choice) Type() string   { return "word" }

func completeChoice(c *cobra.Command, flag string, words []string, d cobra.ShellCompDirective) {
	// It fails only for a flag that is not there.
	_ = c.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, d))
}

// completeFiles makes shells offer files only for flags whose value is one.
func completeFiles(root *cobra.Command) {
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	for _, c := range root.Commands() {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if value, _ := pflag.UnquoteUsage(f); value == "file" {
				completeChoice(c, f.Name, nil, cobra.ShellCompDirectiveDefault)
			}
		})
	}
}
