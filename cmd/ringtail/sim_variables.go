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
	absolute := map[string]string{}
	for from, to := range replacements {
		absolute[inDir(dir, from)] = inDir(dir, to)
	}
	isSim := func(name string) bool { return strings.HasPrefix(name, "sim.") }
	return variables.Build{
		Go:      filepath.Join(env.GOROOT, "bin", "go"),
		Version: env.GOVERSION,
		Env:     append(slices.Clip(environment), "PWD="+dir),
		Dir:     dir,
		GOFLAGS: append(env.flags("toolexec"), env.flags("gcflags")...),
		Overlay: overlayFile,
		Replace: absolute,
		Cache:   cache,

		FlagsWithValue: slices.DeleteFunc(slices.Concat(flagsWithValue, testFlagsWithValue), isSim),
	}, err
}
