package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/overlay"
)

// This file runs the go command for a builder.

// oldestGo is the version in Ringtail's go.mod.
const oldestGo = "go1.26.3"

// selectGo finds the toolchain that the module in dir selects, and makes all further commands use it.
func (b *builder) selectGo(dir string) (err error) {
	if b.env, err = readGoEnv(b.ctx, dir); err != nil {
		return err
	}
	if !overlay.Supports(b.env.GOOS, b.env.GOARCH) {
		if b.args.tests {
			return fmt.Errorf("-sim.all needs Linux on amd64 or arm64, not %s/%s; run it in a Linux container", b.env.GOOS, b.env.GOARCH)
		}
		return fmt.Errorf("package net can run on a device only in programs for linux/amd64 and linux/arm64, not %s/%s; set GOOS and GOARCH", b.env.GOOS, b.env.GOARCH)
	}
	if v := b.goVersion(); version.Compare(v, oldestGo) < 0 {
		return fmt.Errorf("this directory uses %s, and Ringtail needs %s or later; set GOTOOLCHAIN=%[2]s", v, oldestGo)
	}
	if b.env.inModuleCache() {
		if b.env.GOROOT, err = linkGoroot(b.cache, b.env.GOROOT); err != nil {
			return err
		}
	}
	b.goProgram = filepath.Join(b.env.GOROOT, "bin", "go")
	b.variables = append(b.variables, "GOROOT="+b.env.GOROOT, "GOTOOLCHAIN=local")
	return nil
}

// goVersion returns the toolchain's version without the experiments that may follow it, or oldestGo if it is not a version.
func (b *builder) goVersion() string {
	if v, _, _ := strings.Cut(strings.ReplaceAll(b.env.GOVERSION, "-", " "), " "); version.IsValid(v) {
		return v
	}
	return oldestGo
}

// goCommand returns the go command in the user's directory. Its errors go to the console.
func (b *builder) goCommand(args ...string) *exec.Cmd {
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
	Replace                       *goModule
}

// A goPackage has fields of the output of go list.
type goPackage struct {
	Name, ImportPath, Dir string
	GoFiles               []string
	DepOnly               bool
	Module                goModule
}

// list returns the packages of the command line and their dependencies, as go finds them in dir.
func (b *builder) list(dir string, flags []string) ([]goPackage, error) {
	args := []string{"list", "-deps", "-buildvcs=false", "-json=Name,ImportPath,Dir,GoFiles,DepOnly,Module"}
	if b.args.tests {
		args = append(args, "-test")
	}
	c := b.goCommand(slices.Concat(args, b.args.selecting(), flags, b.args.packages)...)
	c.Dir = dir
	return decodeAll[goPackage](c)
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
	Require []goRequirement
	Replace []struct{ Old, New goRequirement }
}

// A goRequirement is one version of a module.
type goRequirement struct{ Path, Version string }

// readManifest reads a file. kind is "mod" or "work".
func (b *builder) readManifest(kind, file string) (goManifest, error) {
	values, err := decodeAll[goManifest](b.goCommand(kind, "edit", "-json", file))
	if len(values) == 0 {
		return goManifest{}, err
	}
	return values[0], err
}
