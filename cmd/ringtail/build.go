package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
)

// slowBuild is the time after which a build explains why it takes so long.
const slowBuild = 15 * time.Second

const buildHelp = `If RINGTAIL_HAL is set when the program starts, its package net runs on a Ringtail
host, which the other RINGTAIL_ variables configure. Otherwise it is the ordinary
program. Loopback addresses and Unix sockets always stay with the kernel. The program
must be compiled for Linux on amd64 or arm64.

Your files, go.mod and go.sum do not change. The build uses a temporary workspace
that also requires Ringtail, and prints each dependency whose version it had to raise.
The first build compiles most of the standard library again. A package may have a
version, as in PACKAGE@latest.

-ringtail=DIR names a clone of Ringtail. Without this flag, the build uses the version
that your module requires, or else the source that this command was built from.

See docs/guides/build.md.`

func newBuild(con console) *cobra.Command {
	return buildCommand(con, &cobra.Command{
		Use:   "build [-ringtail=DIR] [flags of go build] [PACKAGES]",
		Short: "Compile an unchanged Go program so that package net can run on a device",
		Long:  "Build compiles programs as go build does, and takes the same arguments.\n\n" + buildHelp,
		Example: `  ringtail build -o server .
  RINGTAIL_HAL='tap:rt0?host=10.77.0.1/24' RINGTAIL_ADDR=10.77.0.2/24 ./server

  ringtail build github.com/nats-io/nats-server/v2@v2.12.1`,
	})
}

func newRun(con console) *cobra.Command {
	return buildCommand(con, &cobra.Command{
		Use:   "run [-ringtail=DIR] [flags of go run] PACKAGE [ARGUMENTS]",
		Short: "Compile a Go program as ringtail build does, and run it",
		Long: `Run compiles and runs a program as go run does, and takes the same arguments. The
program replaces this process, so it receives the signals and sets the exit code.

` + buildHelp,
		Example: `  RINGTAIL_HAL='tap:rt0?host=10.77.0.1/24' \
    RINGTAIL_ADDR=10.77.0.2/24 ringtail run .`,
	})
}

// buildCommand completes the command build or run.
func buildCommand(con console, c *cobra.Command) *cobra.Command {
	c.DisableFlagParsing, c.DisableFlagsInUseLine = true, true
	c.RunE = func(c *cobra.Command, words []string) error {
		args := parseBuildArgs(words, c.Name() == "run")
		if wantsHelp(args.flags) || c.Name() == "build" && wantsHelp(args.rest) {
			return c.Help()
		}
		if err := args.check(c.Name() == "run"); err != nil {
			return usageError("%w; see ringtail %s --help", err, c.Name())
		}
		notice := time.AfterFunc(slowBuild, func() {
			if !con.terminal { // a terminal shows the progress
				fmt.Fprintln(con.err, "ringtail: still building; a first build compiles most packages again, which can take minutes")
			}
		})
		defer notice.Stop()
		b, err := newBuilder(c.Context(), con, args)
		if err != nil {
			return err
		}
		defer b.close()
		if c.Name() == "build" {
			return b.compile()
		}
		program, err := b.compileToRun()
		if notice.Stop(); program == nil {
			return err
		}
		b.close() // no deferred call runs if the program replaces this process
		return becomeIn(program, con)
	}
	return c
}
