package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/overlay"
)

// This file implements "ringtail sim test -sim.all". The module need not know Ringtail, so go test
// runs in the workspace of a builder, and the overlay makes the tests of each package import package sim.

// simImportFile is the name of the test file that the overlay adds to each package.
const simImportFile = "ringtail_sim_all_test.go"

// testFlagsWithValue are the flags that go test and package sim add to flagsWithValue.
var testFlagsWithValue = strings.Fields(`bench benchtime blockprofile blockprofilerate count coverprofile cpu cpuprofile fuzz
	fuzzminimizetime fuzztime list memprofile memprofilerate mutexprofile mutexprofilefraction outputdir parallel run shuffle skip
	timeout trace vet sim.budget sim.dir sim.for sim.record sim.replay sim.report sim.runs sim.seed sim.shard sim.shrink`)

// testFlagsWithoutValue are the boolean flags of go test and of package sim.
var testFlagsWithoutValue = strings.Fields(`a artifacts asan benchmem buildvcs c cover failfast fullpath json linkshared modcacherw
	msan n race short trimpath v work x sim.all sim.continue`)

// parseTestArgs splits a command line of go test. The rest begins with -args. Unlike go test, it accepts the
// packages after a flag of package sim.
func parseTestArgs(words []string) (args buildArgs) {
	packagesEnded := false
	for len(words) > 0 && !isFlag(words[0], "args") && words[0] != "--" {
		word := words[0]
		words = words[1:]
		name := strings.TrimPrefix(strings.TrimLeft(word, "-"), "test.")
		switch {
		case !strings.HasPrefix(word, "-") && !packagesEnded:
			args.packages = append(args.packages, word)
			continue
		case !strings.HasPrefix(word, "-"), strings.Contains(word, "="), slices.Contains(testFlagsWithoutValue, name):
		case len(words) > 0 && (slices.Contains(flagsWithValue, name) || slices.Contains(testFlagsWithValue, name)):
			word, words = word+"="+words[0], words[1:]
		default: // a flag of the tests, whose value may follow
			packagesEnded = true
		}
		args.flags = append(args.flags, word)
		packagesEnded = packagesEnded || len(args.packages) > 0
	}
	args.rest = words
	return args
}

// cutAllFlag removes -sim.all from the flags, and reports whether it is on.
func (a *buildArgs) cutAllFlag() (isOn bool) {
	a.flags = slices.DeleteFunc(a.flags, func(f string) bool {
		_, value, _ := strings.Cut(f, "=")
		if !isFlag(f, "sim.all") || value != "" && value != "true" && value != "false" {
			return false
		}
		isOn = value != "false"
		return true
	})
	return isOn
}

// checkForAll finds the flags that cannot work with -sim.all.
func (a buildArgs) checkForAll() error {
	if slices.ContainsFunc(a.packages, hasVersion) {
		return errors.New("-sim.all cannot test PACKAGE@VERSION; run it in a clone of that module")
	}
	for _, name := range []string{"bench", "fuzz"} {
		if slices.ContainsFunc(a.flags, func(f string) bool { return isFlag(f, name) }) {
			return fmt.Errorf("-sim.all cannot be combined with -%s; use go test for that", name)
		}
	}
	return nil
}

// testAll runs go test with -sim.all, and prints a summary of all packages.
func testAll(ctx context.Context, con console, args buildArgs) error {
	if err := args.checkForAll(); err != nil {
		return asUsage(err)
	}
	args.tests = true
	given := slices.Clone(args.flags)
	b, err := newBuilder(ctx, con, args)
	if err != nil {
		return err
	}
	defer b.close()
	repeated, err := b.repeatedFlags(given)
	if err != nil {
		return err
	}
	o := overlay.ForSim(b.env.GOROOT, b.env.GOOS, b.env.GOARCH)
	if warning := o.Warning(b.env.GOVERSION); warning != "" {
		fmt.Fprintln(con.err, "ringtail:", warning)
	}
	packages := b.importSim(o)
	flags, err := b.flagsWith(o)
	if err != nil {
		return err
	}
	if !slices.Contains(b.args.flags, "-c") { // the user passes the flag to a compiled test binary
		b.args.flags = append(b.args.flags, "-sim.all")
	}
	if len(b.env.flags("timeout")) == 0 { // each seed has a limit, and a search of all tests is often longer than go test expects
		flags = append(flags, "-timeout=0")
	}
	results := filepath.Join(b.temp, "results")
	c := b.goCommand(slices.Concat([]string{"test"}, flags, packages, b.args.flags, b.args.rest)...)
	c.Stdout = con.out
	c.WaitDelay = time.Second // after an interrupt that only go has received, it would wait for a test binary that has lost its lifeline
	c.Env = append(c.Env, "RINGTAIL_SIM_BUILD="+strings.Join(repeated, "\n"), "RINGTAIL_SIM_RESULTS="+results)
	if con.exec != nil { // the console is that of the process
		c.Env = append(c.Env, shareStderr()...)
	}
	lifeline, cut, err := shareLifeline()
	if err != nil {
		return fmt.Errorf("creating a pipe for the test binaries: %w", err)
	}
	c.Env = append(c.Env, lifeline...)
	cut = sync.OnceFunc(cut)
	defer cut()
	context.AfterFunc(ctx, cut)
	err = goFailure(c.Run())
	if text, readErr := os.ReadFile(results); readErr == nil { // -c, -list and -sim.replay leave no results
		fmt.Fprint(con.err, summarizeTests(text, b.dir))
	}
	return err
}

// repeatedFlags returns those of the given flags that the commands in a report need, with absolute names.
func (b *builder) repeatedFlags(given []string) ([]string, error) {
	own, _ := cutFlag(append(b.env.flags("overlay"), given...), "overlay")
	others, err := readOverlay(b.dir, own)
	if err != nil {
		return nil, err
	}
	words, err := repeatedFlags(b.dir, b.cache, append(b.env.flags("modfile"), given...), others)
	if clone, _ := cutFlag(given, "ringtail"); clone != "" {
		words = append(words, "-ringtail="+inDir(b.dir, clone))
	}
	return words, err
}

// importSim adds a file that imports package sim to each package that has tests. It returns the packages for go test.
func (b *builder) importSim(o *overlay.Overlay) []string {
	hasTests := map[string]bool{}
	for _, p := range b.packages {
		if tested, ok := strings.CutSuffix(p.ImportPath, ".test"); ok && p.Name == "main" {
			hasTests[tested] = true
		}
	}
	for _, p := range b.packages {
		if hasTests[p.ImportPath] {
			o.Add(filepath.Join(p.Dir, simImportFile), fmt.Appendf(nil, "package %s_test\n\nimport _ %q\n", p.Name, ringtailModule+"/sim"))
		}
	}
	return b.args.packagesWith(simImportFile)
}
