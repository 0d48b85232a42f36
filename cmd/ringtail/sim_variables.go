package main

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/variables"
)

// rewritingBuild describes a go test to package variables. overlayFile includes the user's
// replacements, whose relative names begin in dir.
func rewritingBuild(env goEnv, environment []string, dir, cache, overlayFile string, replacements map[string]string) (variables.Build, error) {
	dir, err := filepath.Abs(dir)
	return variables.Build{
		Go:      filepath.Join(env.GOROOT, "bin", "go"),
		Version: env.GOVERSION,
		Env:     append(slices.Clip(environment), "PWD="+dir),
		Dir:     dir,
		Overlay: overlayFile,
		Replace: allInDir(dir, replacements),
		Cache:   cache,
	}, err
}

// forRewriting returns the command line as go test will understand it.
func (a testArgs) forRewriting(env goEnv) variables.CommandLine {
	line := variables.CommandLine{Selecting: a.selecting()}
	if !a.packagesAreLate {
		line.Packages = a.packages
	}
	for _, f := range slices.Concat(env.flags("toolexec"), env.flags("gcflags"), a.flags) {
		_, value, hasValue := strings.Cut(f, "=")
		switch {
		case !hasValue:
		case isFlag(f, "toolexec"):
			line.Toolexec = value
		case isFlag(f, "gcflags"):
			line.Gcflags = append(line.Gcflags, value)
		case isFlag(f, "mod"), isFlag(f, "modfile"):
			line.Selecting = append(line.Selecting, f)
		}
	}
	return line
}
