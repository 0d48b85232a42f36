package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// manyPackages is the fewest packages whose compilation is worth a line of progress.
const manyPackages = 20

// toolCall matches a line of go's flags -n and -x that compiles or analyses a package.
var toolCall = regexp.MustCompile(`[/\\](compile|vet)(\.exe)?["']? -`)

// compileAhead fills Go's build cache for a command go build or go test, and shows the progress on a
// terminal. An overlay makes go compile nearly everything again, which it would do in silence.
// compileAhead fails only if ctx ends, because the command itself will report any other error.
func compileAhead(ctx context.Context, con console, goCommand *exec.Cmd) error {
	if !con.terminal {
		return nil
	}
	if packages, total := countToolCalls(ctx, goCommand); packages >= manyPackages {
		p, done := newProgress(con), 0
		defer p.end()
		forEachToolCall(ctx, goCommand, "-x", func(string) {
			p.show("ringtail: compiling %d packages, %d%%", packages, min(100*done/total, 99))
			done++
		})
	}
	return ctx.Err()
}

// compileTestsAhead is compileAhead for go test, but off a terminal it announces a long compilation.
// A timer can't do that, as it does for a build, because go test may replace this process.
func compileTestsAhead(ctx context.Context, con console, goTest *exec.Cmd) error {
	if con.terminal {
		return compileAhead(ctx, con, goTest)
	}
	if packages, _ := countToolCalls(ctx, goTest); packages >= manyPackages {
		fmt.Fprintf(con.err, "ringtail: compiling %d packages for the simulator, which can take minutes\n", packages)
	}
	return ctx.Err()
}

// countToolCalls returns how many packages a go command would compile, and how many tools it would
// call to compile or analyse them.
func countToolCalls(ctx context.Context, goCommand *exec.Cmd) (packages, total int) {
	forEachToolCall(ctx, goCommand, "-n", func(tool string) {
		total++
		if tool == "compile" {
			packages++
		}
	})
	return packages, total
}

// forEachToolCall runs the compiling part of a go command with the flag -n or -x, and calls f with
// the name of each tool that matches toolCall.
func forEachToolCall(ctx context.Context, goCommand *exec.Cmd, flag string, f func(tool string)) {
	args := compilingArgs(goCommand.Args[1:], flag)
	if args == nil {
		return
	}
	c := exec.CommandContext(ctx, goCommand.Path, args...)
	c.Cancel = func() error { return c.Process.Signal(os.Interrupt) } // go then removes its temporary files
	c.Dir, c.Env = goCommand.Dir, goCommand.Env
	output, err := c.StderrPipe()
	if err != nil || c.Start() != nil {
		return
	}
	for lines := bufio.NewReader(output); err == nil; {
		var line string
		line, err = lines.ReadString('\n')
		if m := toolCall.FindStringSubmatch(line); m != nil {
			f(m[1])
		}
	}
	_ = c.Wait() // see compileAhead
}

// compilingArgs returns the arguments with which go compiles the same as for words, but neither
// keeps nor runs a program. It adds a flag. The result is nil if words has -a, which ignores the
// cache, or if the user wants to see go's commands.
func compilingArgs(words []string, flag string) []string {
	parsed := parseTestArgs(words[1:])
	args := []string{words[0]}
	for _, word := range parsed.flags {
		name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
		if name == "a" || name == "n" || name == "x" {
			return nil
		}
		if isOfGo, _ := describeTestFlag(name); isOfGo && strings.HasPrefix(word, "-") {
			args = append(args, word)
		}
	}
	if words[0] == "test" {
		args = append(args, "-c")
	}
	return slices.Concat(args, []string{"-o=" + os.DevNull, flag}, parsed.packages)
}
