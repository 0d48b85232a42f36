// Command rewriter gives each simulated process its own package variables. The go command runs it as
// -toolexec, because -overlay may not replace files in the module cache. Package variables builds it
// with the user's Go, so it may import only the standard library.
//
// The declarations of a package remain, and are the test's copy of its variables. Each use of a variable
// v becomes (*ringtailOwn(&v)), which the runtime resolves by the process of the calling goroutine. The
// package also leaves a record with its variables, initializers and init functions, from which package
// sim/internal/process makes the copies of a new process.
//
// Every line keeps its file name and its number, because a seed preempts goroutines by line.
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/version"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// marker begins the flag of the compiler by which package variables selects a package.
const marker = "-ringtail.variables="

func main() {
	err := runTool(os.Args[1:])
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "ringtail:", err)
		os.Exit(1)
	}
}

// runTool runs a tool of the go command. args begin with the user's own -toolexec, if there is one.
func runTool(args []string) error {
	i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, marker) })
	if i < 0 {
		return run(args, os.Stdout, os.Stderr)
	}
	args = slices.Delete(args, i, i+1)
	c := newCompilation(args)
	if c.hasFile("_testmain.go") {
		return run(args, os.Stdout, os.Stderr)
	}
	files, cause := rewrite(c)
	if cause == nil {
		cause = c.try(files)
	}
	if cause == nil {
		return nil
	}
	return c.compileShared(cause, args)
}

func run(args []string, stdout, stderr io.Writer) error {
	c := exec.Command(args[0], args[1:]...)
	c.Stdin, c.Stdout, c.Stderr = os.Stdin, stdout, stderr
	return c.Run()
}

// A compilation is the command line of the compiler for one package.
type compilation struct {
	flags []string // begins with the program
	files []string
}

// A source is a file for the compiler.
type source struct {
	path string // of the original; a new file has only a base name
	text string // empty: the original is unchanged
}

func newCompilation(args []string) compilation {
	first := len(args)
	for first > 0 && strings.HasSuffix(args[first-1], ".go") {
		first--
	}
	return compilation{flags: args[:first], files: args[first:]}
}

// value returns the word after a flag, or "". It searches from the end, to skip the flags of the user's -toolexec.
func (c compilation) value(flag string) string {
	for i := len(c.flags) - 2; i >= 0; i-- {
		if c.flags[i] == flag {
			return c.flags[i+1]
		}
	}
	return ""
}

func (c compilation) hasFile(base string) bool {
	return slices.ContainsFunc(c.files, func(path string) bool { return filepath.Base(path) == base })
}

// try compiles other files in place of the package's own. If that fails, the error has the compiler's output.
func (c compilation) try(files []source) error {
	args := slices.Clone(c.flags)
	for i, flag := range args {
		// The added code is generic. Go 1.21 changes the meaning of no older program.
		if lang, ok := strings.CutPrefix(flag, "-lang="); ok && version.Compare(lang, "go1.21") < 0 {
			args[i] = "-lang=go1.21"
		}
	}
	dir := filepath.Dir(c.value("-importcfg")) // since Go 1.28, all packages share the directory of -o
	for i, f := range files {
		if f.text != "" {
			// The compiler allows the directives of cgo only in files whose names begin with _cgo_.
			f.path = filepath.Join(dir, fmt.Sprintf("%s.ringtail%d.go", filepath.Base(f.path), i))
			if err := os.WriteFile(f.path, []byte(f.text), 0o666); err != nil {
				return err
			}
		}
		args = append(args, f.path)
	}
	var output bytes.Buffer
	if err := run(args, &output, &output); err != nil {
		return fmt.Errorf("%w\n%s", err, &output)
	}
	_, err := output.WriteTo(os.Stdout)
	return err
}

// compileShared compiles a package that could not be rewritten, and warns that its variables stay
// shared. If the package itself has an error, the compiler reports it as usual.
func (c compilation) compileShared(cause error, original []string) error {
	files, err := unchanged(c)
	if err == nil {
		err = c.try(files)
	}
	if err != nil {
		if err := run(original, os.Stdout, os.Stderr); err != nil {
			return err
		}
	}
	fmt.Fprintf(os.Stderr, "ringtail: simulated processes share the variables of this package, because rewriting it failed; please report this: %v\n", cause)
	return nil
}
