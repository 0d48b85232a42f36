package main

import (
	_ "embed"
	"io"

	"github.com/spf13/cobra"
)

//go:embed completion.bash
var bashSpecs string

func completeQuotedSpecs(completion *cobra.Command, out io.Writer) {
	bash, _, err := completion.Find([]string{"bash"})
	if err != nil {
		return
	}
	script := bash.RunE
	bash.RunE = func(c *cobra.Command, args []string) error {
		if err := script(c, args); err != nil {
			return err
		}
		_, err := io.WriteString(out, bashSpecs)
		return err
	}
}
