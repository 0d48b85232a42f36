package main

import (
	"slices"
	"strings"
)

// buildArgs is the command line of go build or go run, in its parts.
type buildArgs struct {
	flags    []string
	packages []string // import paths, patterns, or the files of one package
	rest     []string // the arguments of the program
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

func isGoFile(word string) bool { return strings.HasSuffix(word, ".go") }

// selecting returns the flags that decide which files a package has. go list needs them, too.
func (a buildArgs) selecting() []string {
	return slices.DeleteFunc(slices.Clone(a.flags), func(f string) bool {
		return !isFlag(f, "tags") && !isFlag(f, "race") && !isFlag(f, "msan") && !isFlag(f, "asan")
	})
}
