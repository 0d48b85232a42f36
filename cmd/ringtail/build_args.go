package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// buildArgs is the command line of go build or go run, in its parts.
type buildArgs struct {
	flags    []string
	packages []string // import paths, patterns, or the files of one package
	rest     []string // the arguments of the program
	tests    bool     // the programs are the test binaries of the packages
}

// flagsWithValue are the flags of go build and go run whose value may be the next word.
var flagsWithValue = strings.Fields(`C o p asmflags buildmode compiler covermode coverpkg exec gccgoflags gcflags installsuffix
	ldflags mod modfile overlay pgo pkgdir ringtail tags toolexec debug-actiongraph debug-runtime-trace debug-trace`)

// parseBuildArgs splits a command line. go run takes one package, and go build several.
func parseBuildArgs(words []string, onePackage bool) (args buildArgs) {
	for len(words) > 0 && strings.HasPrefix(words[0], "-") {
		flag := words[0]
		if words = words[1:]; flag == "--" {
			break
		}
		if len(words) > 0 && slices.Contains(flagsWithValue, strings.TrimLeft(flag, "-")) {
			flag, words = flag+"="+words[0], words[1:]
		}
		args.flags = append(args.flags, flag)
	}
	n := 0
	for n < len(words) && !strings.HasPrefix(words[n], "-") && (n == 0 || !onePackage || isGoFile(words[0]) && isGoFile(words[n])) {
		n++
	}
	args.packages, args.rest = words[:n:n], words[n:]
	return args
}

// check finds the mistakes that go would not report, or would report in terms of the temporary workspace.
func (a buildArgs) check(run bool) error {
	for _, f := range a.flags {
		switch {
		case slices.Contains(flagsWithValue, strings.TrimLeft(f, "-")):
			return fmt.Errorf("flag needs an argument: %s", f)
		case run && isFlag(f, "o"):
			return errors.New("only ringtail build has the flag -o")
		case isFlag(f, "cover") && !strings.HasSuffix(f, "=false"), isFlag(f, "covermode"), isFlag(f, "coverpkg"):
			return errors.New("coverage is not supported, because Go's cover tool does not read overlays")
		}
	}
	switch {
	case run && len(a.packages) == 0:
		return errors.New("no package to run")
	case !run && len(a.rest) > 0:
		return fmt.Errorf("%s must come before the packages", a.rest[0])
	}
	return nil
}

// hasVersion reports whether a package has the form PACKAGE@VERSION.
func hasVersion(pkg string) bool {
	return strings.Contains(pkg, "@") && !strings.HasPrefix(pkg, ".") && !filepath.IsAbs(pkg) && !isGoFile(pkg)
}

func isGoFile(word string) bool { return strings.HasSuffix(word, ".go") }

// packagesWith returns the packages of the command line. If they are files, it adds a file of the overlay to them.
func (a buildArgs) packagesWith(file string) []string {
	if len(a.packages) == 0 || !isGoFile(a.packages[0]) {
		return a.packages
	}
	dir, _ := filepath.Split(a.packages[0]) // go wants the same spelling of the directory for all files
	return append(slices.Clone(a.packages), dir+file)
}

// selecting returns the flags that decide which files a package has. go list needs them, too.
func (a buildArgs) selecting() []string {
	return slices.DeleteFunc(slices.Clone(a.flags), func(f string) bool {
		return !isFlag(f, "tags") && !isFlag(f, "race") && !isFlag(f, "msan") && !isFlag(f, "asan")
	})
}
