package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const buildHelp = `The program uses a Ringtail host for package net if RINGTAIL_HAL is set when it runs,
and is the ordinary program otherwise. The other RINGTAIL_ variables configure the
host. Loopback addresses and Unix sockets stay with the kernel. The program must be
for Linux on amd64 or arm64.

Your files, go.mod and go.sum do not change. The build uses a temporary workspace
that also requires Ringtail, and prints the dependencies whose versions that raises.
The first build compiles the standard library again. A package may have a version,
as in PACKAGE@latest.

-ringtail=DIR names a clone of Ringtail. Without this flag the build uses the version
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
	}, (*build).compile)
}

func newRun(con console) *cobra.Command {
	return buildCommand(con, &cobra.Command{
		Use:   "run [-ringtail=DIR] [flags of go run] PACKAGE [ARGUMENTS]",
		Short: "Compile a Go program as ringtail build does, and run it",
		Long: `Run compiles and runs a program as go run does, and takes the same arguments. The
program replaces this process, so it receives the signals and sets the exit code.

` + buildHelp,
		Example: `  RINGTAIL_HAL='tap:rt0?host=10.77.0.1/24' RINGTAIL_ADDR=10.77.0.2/24 ringtail run .`,
	}, runProgram)
}

// buildCommand completes the command build or run.
func buildCommand(con console, c *cobra.Command, do func(*build) error) *cobra.Command {
	c.DisableFlagParsing, c.DisableFlagsInUseLine = true, true
	c.RunE = func(c *cobra.Command, words []string) error {
		args := parseBuildArgs(words, c.Name() == "run")
		if wantsHelp(args.flags) || c.Name() == "build" && wantsHelp(args.rest) {
			return c.Help()
		}
		if c.Name() == "run" && len(args.packages) == 0 {
			return usageError("which package? use: %s", c.UseLine())
		}
		if c.Name() == "build" && len(args.rest) > 0 {
			return usageError("%s comes after the packages; put the flags first", args.rest[0])
		}
		b, err := newWorkspace(c.Context(), con, args)
		if err != nil {
			return err
		}
		defer b.removeWorkspace()
		return do(b)
	}
	return c
}

// runProgram compiles one program into the cache, and replaces this process by it.
func runProgram(b *build) error {
	if len(b.mains) != 1 {
		return usageError("%s matches %d main packages; name one", b.args.packages[0], len(b.mains))
	}
	var runner string
	runner, b.args.flags = cutFlag(b.args.flags, "exec")
	key := sha256.Sum256(fmt.Appendln(nil, b.mains[0].Dir, b.args.flags, b.args.packages))
	program := filepath.Join(filepath.Dir(b.cache), "run", fmt.Sprintf("%.8x", key), b.mains[0].programName())
	b.args.flags = append(b.args.flags, "-o", program)
	if err := b.compile(); err != nil || slices.Contains(b.args.flags, "-n") {
		return err
	}
	b.removeWorkspace()
	words := slices.Concat(strings.Fields(runner), []string{program}, b.args.rest)
	c := exec.Command(words[0], words[1:]...)
	c.Dir = b.dir
	c.Env = c.Environ()
	if b.con.exec != nil { // which knows no directory
		if err := os.Chdir(b.dir); err != nil {
			return err
		}
	}
	return become(c, b.con)
}
