package stacks

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

// The functions of this file need the directory of this module as the working directory.

// programs are the paths of the servers in Go, with one version of Ringtail.
type programs struct {
	self      string // this program
	unchanged string // the server of "ringtail build"; empty if no peer needs it
}

// compileUnchanged compiles the unchanged server into dir, and returns its path. Both the command
// "ringtail build" and the linked Ringtail come from the clone in the directory source. The flags
// are for "ringtail build".
func compileUnchanged(ctx context.Context, source, dir string, flags ...string) (string, error) {
	ringtail, server := filepath.Join(dir, "ringtail"), filepath.Join(dir, "unchanged")
	s := script{ctx: ctx}
	s.run("go", "-C", source, "build", "-buildvcs=false", "-ldflags=-s", "-o", ringtail, "./cmd/ringtail")
	build := append([]string{ringtail, "build", "-ringtail=" + source}, flags...)
	s.run(append(build, "-buildvcs=false", "-ldflags=-w", "-o", server, "./internal/unchanged")...)
	return server, s.err
}

// compileBase compiles the present source of this program with the Ringtail of a commit, and also
// the unchanged server if withUnchanged is set. The programs are in a new directory below parent.
func compileBase(ctx context.Context, commit, parent string, withUnchanged bool) (p programs, err error) {
	s := script{ctx: ctx}
	hash := s.run("git", "rev-parse", "--verify", "--end-of-options", commit+"^{commit}")
	if s.err != nil {
		return p, s.err
	}
	// Go's build cache knows a package by its folder, so that is the same in every run.
	source := filepath.Join(os.TempDir(), "ringtail-base-"+hash)
	if err := os.Mkdir(source, 0o700); err != nil {
		return p, fmt.Errorf("%w; remove it, unless another run is building there", err)
	}
	defer os.RemoveAll(source)

	dir := filepath.Join(parent, "base")
	archive, modfile := filepath.Join(dir, "source.tar"), filepath.Join(dir, "go.mod")
	p.self = filepath.Join(dir, "bench")
	s.run("mkdir", dir)
	s.run("git", "-C", "..", "archive", "-o", archive, hash)
	s.run("tar", "-xf", archive, "-C", source)
	s.run("cp", "go.mod", "go.sum", dir)
	s.run("go", "mod", "edit", "-replace", "github.com/ringtail-net/ringtail="+source, modfile)
	s.run("go", "build", "-mod=mod", "-modfile", modfile, "-buildvcs=false", "-tags", buildTags(), "-o", p.self, ".")
	if s.err != nil || !withUnchanged {
		return p, s.err
	}
	p.unchanged, err = compileUnchanged(ctx, source, dir, "-modfile="+modfile)
	return p, err
}

// buildTags returns the tags with which this program was compiled.
func buildTags() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "-tags" {
			return s.Value
		}
	}
	return ""
}

// A script runs commands until one of them fails.
type script struct {
	ctx context.Context
	err error // of the command that has failed
}

// run runs a command and returns its output. After an error it does nothing.
func (s *script) run(words ...string) string {
	if s.err != nil {
		return ""
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(s.ctx, words[0], words[1:]...)
	cmd.Stderr = &stderr
	// After an interrupt, "ringtail build" stops its compiler and removes its workspace.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.Output()
	if err != nil {
		s.err = fmt.Errorf("%s: %w: %s", strings.Join(words, " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(bytes.TrimSpace(out))
}
