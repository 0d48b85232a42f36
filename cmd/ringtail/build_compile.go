package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/overlay"
)

// importFile is the name of the file that the overlay adds to the user's packages. It imports package autohost.
const importFile = "ringtail_autohost.go"

// A builder compiles the user's programs for one command line of ringtail build, ringtail run or ringtail sim test -sim.all.
type builder struct {
	ctx  context.Context
	con  console
	args buildArgs

	dir   string // the absolute directory in which go runs
	temp  string // the directory of the temporary workspace
	cache string // the directory of overlays, which all builds share

	env       goEnv
	goProgram string
	variables []string // added to the environment of go

	source   source
	replaced map[string]string // the entries of the overlay that concern the user's project: see [project]
	packages []goPackage       // the programs and their dependencies, as the workspace selects them
}

// newBuilder creates the workspace for a command line. The caller must call close.
func newBuilder(ctx context.Context, con console, args buildArgs) (b *builder, err error) {
	b = &builder{ctx: ctx, con: con, args: args, goProgram: "go"}
	if b.dir, err = filepath.Abs(b.cutFlag("C")); err != nil {
		return nil, err
	}
	if _, err := os.Stat(b.dir); err != nil {
		return nil, usageError("-C: %w", err)
	}
	if b.cache, err = os.UserCacheDir(); err != nil {
		return nil, fmt.Errorf("the overlay needs a cache directory: %w", err)
	}
	b.cache = filepath.Join(b.cache, "ringtail", "overlay")
	if b.temp, err = os.MkdirTemp("", "ringtail-build"); err != nil {
		return nil, err
	}
	if err := b.prepare(); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

// close removes the workspace.
func (b *builder) close() { os.RemoveAll(b.temp) }

// cutFlag removes a flag from the command line, and returns its value there or in GOFLAGS.
func (b *builder) cutFlag(name string) (value string) {
	value, b.args.flags = cutFlag(append(b.env.flags(name), b.args.flags...), name)
	return value
}

// prepare reads the user's project, writes the workspace, and reports how the two differ.
func (b *builder) prepare() (err error) {
	clone, home := b.cutFlag("ringtail"), b.dir
	if slices.ContainsFunc(b.args.packages, hasVersion) {
		if home, err = b.fetchVersioned(clone); err != nil {
			return err
		}
	}
	if err := b.selectGo(home); err != nil {
		return asUsage(err)
	}
	p, err := b.readProject(home)
	if err != nil {
		return err
	}
	mains := mainsOf(p.packages)
	if len(mains) == 0 && !b.args.tests {
		return usageError("no main package in %s; name the package of a program", cmp.Or(strings.Join(b.args.packages, " "), b.dir))
	}
	if home != b.dir { // the defaults of GODEBUG follow the program's module, as in go install
		p.Go = mains[0].Module.GoVersion
	}
	if b.source, err = b.readSource(clone, p); err != nil {
		return err
	}
	if err := b.writeWorkspace(p); err != nil {
		return err
	}
	b.replaced = p.replaced
	flags, err := b.flagsWith(new(overlay.Overlay))
	if err != nil {
		return err
	}
	b.packages, err = b.list(b.dir, flags)
	b.reportChanges(p)
	return err
}

// reportChanges prints the dependencies whose source is not the source that go build would use.
func (b *builder) reportChanges(p *project) {
	old := map[string]goModule{}
	for _, pkg := range p.packages {
		old[pkg.Module.Path] = pkg.Module
	}
	for _, pkg := range b.packages {
		m, was := pkg.Module, old[pkg.Module.Path]
		delete(old, m.Path)
		switch {
		case was.Version == "":
		case m.Path == ringtailModule && b.source.version == "" && was.Dir != m.Dir:
			fmt.Fprintf(b.con.err, "ringtail: replaced %s %s with %s for this build\n", m.Path, was.Version, m.Dir)
		case m.Replace != nil: // a replacement has the same source in every version
		case was.Version != m.Version:
			fmt.Fprintf(b.con.err, "ringtail: raised %s from %s to %s for this build\n", m.Path, was.Version, m.Version)
		case p.vendor != "":
			fmt.Fprintf(b.con.err, "ringtail: took %s from the module cache instead of vendor, because Ringtail needs it too\n", m.Path)
		}
	}
}

// flagsWith writes an overlay, and returns the flags with which go reads the workspace. They override GOFLAGS.
func (b *builder) flagsWith(o *overlay.Overlay) ([]string, error) {
	file, err := o.Write(b.cache, b.replaced)
	return []string{"-overlay=" + file, "-mod=readonly", "-modfile="}, err
}

// compile runs go build.
func (b *builder) compile() error {
	o, err := overlay.ForBuild(b.env.GOROOT)
	if err != nil {
		return asUsage(err)
	}
	if warning := overlay.BuildWarning(b.env.GOVERSION); warning != "" {
		fmt.Fprintln(b.con.err, "ringtail:", warning)
	}
	// The libraries of the user's modules and of the programs' modules import autohost too, so that it is
	// initialized before they can open a socket.
	hasProgram := map[string]bool{}
	for _, p := range mainsOf(b.packages) {
		hasProgram[p.Module.Path] = p.Module.Path != "" // files outside of any module have no path, like the standard library
	}
	for _, p := range b.packages {
		isOwn := p.Module.Main || hasProgram[p.Module.Path]
		if p.Name == "main" || isOwn && !b.source.needs(p.Module.Path) {
			o.Add(filepath.Join(p.Dir, importFile), fmt.Appendf(nil, "package %s\n\nimport _ %q\n", p.Name, ringtailModule+"/autohost"))
		}
	}
	flags, err := b.flagsWith(o)
	if err != nil {
		return err
	}
	c := b.goCommand(slices.Concat([]string{"build"}, flags, b.args.flags, b.args.packagesWith(importFile))...)
	if err := compileAhead(b.ctx, b.con, c); err != nil {
		return err
	}
	c.Stdout = b.con.out
	return goFailure(c.Run())
}
