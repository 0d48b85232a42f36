package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file runs the go command for a build.

// goCommand returns the go command in the user's directory. Its errors go to the console.
func (b *build) goCommand(args ...string) *exec.Cmd {
	c := exec.CommandContext(b.ctx, b.goProgram, args...)
	c.Cancel = func() error { return c.Process.Signal(os.Interrupt) } // go then removes its temporary files
	c.Dir, c.Stderr = b.dir, b.con.err
	c.Env = append(c.Environ(), b.variables...)
	return c
}

// goFailure returns the exit code of a go command that has printed its error, and any other error as it is.
func goFailure(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return exitCode(exit.ExitCode())
	}
	return err
}

// decodeAll runs a command, and returns the JSON values that it prints.
func decodeAll[T any](c *exec.Cmd) (values []T, err error) {
	out, err := c.Output()
	for d := json.NewDecoder(bytes.NewReader(out)); err == nil && d.More(); {
		var v T
		err = d.Decode(&v)
		values = append(values, v)
	}
	return values, goFailure(err)
}

// A goModule has fields of the output of go list.
type goModule struct {
	Path, Version, Dir, GoVersion string
	Main                          bool
}

// A goPackage has fields of the output of go list.
type goPackage struct {
	Name, ImportPath, Dir string
	GoFiles               []string
	DepOnly               bool
	Module                goModule
}

// list returns the packages of the command line and their dependencies.
func (b *build) list(flags ...string) ([]goPackage, error) {
	args := []string{"list", "-deps", "-buildvcs=false", "-json=Name,ImportPath,Dir,GoFiles,DepOnly,Module"}
	return decodeAll[goPackage](b.goCommand(slices.Concat(args, b.args.selecting(), flags, b.args.packages)...))
}

// mainsOf returns the programs that the command line names.
func mainsOf(packages []goPackage) []goPackage {
	return slices.DeleteFunc(slices.Clone(packages), func(p goPackage) bool { return p.DepOnly || p.Name != "main" })
}

var majorVersion = regexp.MustCompile(`/v\d+$`)

// programName returns the name that go build gives to the program.
func (p goPackage) programName() string {
	if p.ImportPath == "command-line-arguments" && len(p.GoFiles) > 0 {
		return strings.TrimSuffix(filepath.Base(p.GoFiles[0]), ".go")
	}
	return path.Base(majorVersion.ReplaceAllString(p.ImportPath, ""))
}

// A goManifest has fields of a go.mod or go.work file, as go mod edit and go work edit print them.
type goManifest struct {
	Go      string
	Godebug []struct{ Key, Value string }
	Use     []struct{ DiskPath string }
	Replace []struct {
		Old, New struct{ Path, Version string }
	}
}

// readManifest reads a file. kind is "mod" or "work".
func (b *build) readManifest(kind, file string) (goManifest, error) {
	values, err := decodeAll[goManifest](b.goCommand(kind, "edit", "-json", file))
	if len(values) == 0 {
		return goManifest{}, err
	}
	return values[0], err
}
