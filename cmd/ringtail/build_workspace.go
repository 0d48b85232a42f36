package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"go/version"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/overlay"
)

const (
	ringtailModule = "github.com/ringtail-net/ringtail"
	oldestGo       = "go1.26.3" // that of Ringtail's go.mod

	// The overlay adds this file to each main package.
	importFile = "ringtail_autohost.go"
	importText = "package main\n\nimport _ \"" + ringtailModule + "/autohost\"\n"
)

// A build compiles the user's programs in a temporary workspace, which has the user's modules and one more that requires
// Ringtail. A changed copy of go.mod would need a newer go line, and that would change the meaning of the user's code.
type build struct {
	ctx  context.Context
	con  console
	args buildArgs

	dir   string // in which go runs; absolute
	temp  string // the directory of the workspace
	cache string // the directory of overlays

	env       goEnv
	goProgram string
	variables []string // added to the environment of go

	replaced map[string]string // files that the user replaces, by -overlay and -modfile
	mains    []goPackage
}

// newWorkspace prepares a build. The caller calls removeWorkspace.
func newWorkspace(ctx context.Context, con console, args buildArgs) (b *build, err error) {
	b = &build{ctx: ctx, con: con, args: args, goProgram: "go"}
	if b.dir, err = filepath.Abs(b.cutFlag("C")); err != nil {
		return nil, err
	}
	if b.cache, err = os.UserCacheDir(); err != nil {
		return nil, fmt.Errorf("the overlay needs a cache directory: %w", err)
	}
	b.cache = filepath.Join(b.cache, "ringtail", "overlay")
	if b.temp, err = os.MkdirTemp("", "ringtail-build"); err != nil {
		return nil, err
	}
	if err := b.prepare(); err != nil {
		b.removeWorkspace()
		return nil, err
	}
	return b, nil
}

func (b *build) removeWorkspace() { os.RemoveAll(b.temp) }

// cutFlag removes a flag from the command line, and returns its value there or in GOFLAGS.
func (b *build) cutFlag(name string) (value string) {
	value, b.args.flags = cutFlag(append(b.env.flags(name), b.args.flags...), name)
	return value
}

func (b *build) prepare() error {
	clone := b.cutFlag("ringtail")
	home, err := b.fetchVersioned()
	if err != nil {
		return err
	}
	if err := b.selectGo(home); err != nil {
		return asUsage(err)
	}
	own, err := b.readProject(home)
	if err != nil {
		return err
	}
	before, err := b.listIn(home, own.flags)
	if err != nil {
		return err
	}
	if b.mains = mainsOf(before); len(b.mains) == 0 {
		return usageError("no main package in %s; name the package of a program", cmp.Or(strings.Join(b.args.packages, " "), b.dir))
	}
	if home != b.dir {
		own.Go = b.mains[0].Module.GoVersion
	}
	if err := b.writeWorkspace(own, clone); err != nil {
		return err
	}
	flags, err := b.flagsWith(new(overlay.Overlay))
	if err != nil {
		return err
	}
	after, err := b.list(flags...)
	b.mains = mainsOf(after)
	b.reportRaised(before, after)
	return err
}

// fetchVersioned returns the directory whose module has the packages. For packages with a version it makes a new module.
func (b *build) fetchVersioned() (home string, err error) {
	if !slices.ContainsFunc(b.args.packages, hasVersion) {
		return b.dir, nil
	}
	home = filepath.Join(b.temp, "versioned")
	if err := writeFiles(home, map[string]string{"go.mod": "module versioned\n"}); err != nil {
		return "", err
	}
	b.variables = append(b.variables, "GOWORK=off")
	get := b.goCommand(append([]string{"get"}, b.args.packages...)...)
	var log strings.Builder // it lists each module that it adds
	get.Dir, get.Stderr = home, &log
	if err := get.Run(); err != nil {
		fmt.Fprint(b.con.err, log.String())
		return "", goFailure(err)
	}
	for i, p := range b.args.packages {
		b.args.packages[i], _, _ = strings.Cut(p, "@")
	}
	return home, nil
}

func hasVersion(pkg string) bool {
	return strings.Contains(pkg, "@") && !strings.HasPrefix(pkg, ".") && !filepath.IsAbs(pkg) && !isGoFile(pkg)
}

// selectGo finds the toolchain that the module in home selects, and makes all further commands use it.
func (b *build) selectGo(home string) (err error) {
	if b.env, err = readGoEnv(b.ctx, home); err != nil {
		return err
	}
	if !overlay.Supports(b.env.GOOS, b.env.GOARCH) {
		return fmt.Errorf("package net can run on a device only in programs for linux/amd64 and linux/arm64, not %s/%s; set GOOS and GOARCH", b.env.GOOS, b.env.GOARCH)
	}
	if v := b.goVersion(); version.IsValid(v) && version.Compare(v, oldestGo) < 0 {
		return fmt.Errorf("the module selects %s, and Ringtail needs %s or later; set GOTOOLCHAIN=%[2]s", v, oldestGo)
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

// goVersion returns the toolchain's version without the experiments that may follow it.
func (b *build) goVersion() string {
	v, _, _ := strings.Cut(strings.ReplaceAll(b.env.GOVERSION, "-", " "), " ")
	return v
}

// A project is the user's module or workspace.
type project struct {
	goManifest
	dir      string   // where the paths of the manifest begin
	sums     string   // the contents of go.work.sum
	flags    []string // with which go reads it
	ringtail goModule // if the project has or requires Ringtail
}

// readProject reads the module or workspace that go uses in home. Outside of any module the project is empty.
func (b *build) readProject(home string) (p project, err error) {
	own, modfile, mode := b.cutFlag("overlay"), b.cutFlag("modfile"), b.cutFlag("mod")
	if b.replaced, err = readOverlay(b.dir, own); err != nil {
		return p, asUsage(err)
	}
	if mode == "mod" { // which would change go.mod
		mode = "readonly"
	}
	p.flags = []string{"-overlay=" + own, "-modfile=" + modfile}
	if mode != "" {
		p.flags = append(p.flags, "-mod="+mode)
	}
	c := b.goCommand("env", "-json", "GOMOD", "GOWORK")
	c.Dir = home
	files, err := decodeAll[struct{ GOMOD, GOWORK string }](c)
	if err != nil {
		return p, err
	}
	switch gomod, gowork := files[0].GOMOD, files[0].GOWORK; {
	case gowork != "" && gowork != "off":
		sums, _ := os.ReadFile(gowork + ".sum") // it may not exist
		p.dir, p.sums = filepath.Dir(gowork), string(sums)
		p.goManifest, err = b.readManifest("work", gowork)
	case gomod != "" && gomod != os.DevNull:
		p.dir = filepath.Dir(gomod)
		if modfile = inDir(b.dir, modfile); modfile != "" { // a workspace does not allow -modfile
			b.replaced = merged(b.replaced, map[string]string{gomod: modfile, filepath.Join(p.dir, "go.sum"): sumFileOf(modfile)})
		}
		p.goManifest, err = b.readManifest("mod", cmp.Or(modfile, gomod))
		p.Use, p.Replace = []struct{ DiskPath string }{{"."}}, nil // the module keeps its own replacements
		p.Go = cmp.Or(p.Go, "1.16")
	default:
		return p, nil
	}
	if _, missing := os.Stat(filepath.Join(p.dir, "vendor", "modules.txt")); missing == nil && mode != "readonly" {
		fmt.Fprintln(b.con.err, "ringtail: the dependencies come from the module cache, because the directory vendor lacks Ringtail")
	}
	c = b.goCommand(slices.Concat([]string{"list", "-m", "-json"}, p.flags, []string{ringtailModule})...)
	c.Dir, c.Stderr = home, nil
	if found, err := decodeAll[goModule](c); err == nil { // it fails if the project does not know Ringtail
		p.ringtail = found[0]
	}
	return p, err
}

func merged(a, b map[string]string) map[string]string {
	maps.Copy(b, a)
	return b
}

// sumFileOf returns the checksums that belong to a -modfile, or "" if there are none.
func sumFileOf(modfile string) string {
	name := strings.TrimSuffix(modfile, ".mod") + ".sum"
	if _, err := os.Stat(name); err != nil {
		return ""
	}
	return name
}

// listIn is list in another directory.
func (b *build) listIn(dir string, flags []string) ([]goPackage, error) {
	there := *b
	there.dir = dir
	return there.list(flags...)
}

// writeWorkspace writes go.work, and makes all further commands use it.
func (b *build) writeWorkspace(p project, clone string) error {
	var work strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&work, format+"\n", args...) }
	goLine := "go " + strings.TrimPrefix(version.Lang(oldestGo), "go")
	if v := b.goVersion(); version.IsValid(v) {
		goLine = "go " + strings.TrimPrefix(v, "go")
	}
	line("%s", goLine)
	// The workspace's go line would also select the defaults of GODEBUG.
	settings := map[string]string{}
	if p.Go != "" {
		settings["default"] = version.Lang("go" + p.Go)
	}
	for _, s := range p.Godebug {
		settings[s.Key] = s.Value
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		line("godebug %s=%s", key, settings[key])
	}
	for _, u := range p.Use {
		line("use %q", inDir(p.dir, u.DiskPath))
	}
	directories, err := b.linkCachedMains()
	if err != nil {
		return err
	}
	if !p.ringtail.Main {
		if directories[ringtailModule], err = b.requireRingtail(p.ringtail, clone); err != nil {
			return err
		}
		line("use ./require")
	}
	for _, r := range p.Replace {
		if r.New.Version == "" {
			r.New.Path = inDir(p.dir, r.New.Path)
		}
		if directories[r.Old.Path] == "" {
			line("replace %q %s => %q %s", r.Old.Path, r.Old.Version, r.New.Path, r.New.Version)
		}
	}
	for module, dir := range directories {
		if dir != "" {
			line("replace %q => %q", module, dir)
		}
	}
	b.variables = append(b.variables, "GOWORK="+filepath.Join(b.temp, "go.work"))
	return writeFiles(b.temp, map[string]string{"go.work": work.String(), "go.work.sum": p.sums})
}

// linkCachedMains returns other names for the directories of the modules whose programs are in the module cache, by the
// path of the module. go allows no overlay there.
func (b *build) linkCachedMains() (links map[string]string, err error) {
	links = map[string]string{}
	for _, p := range b.mains {
		if below, err := filepath.Rel(b.env.GOMODCACHE, p.Module.Dir); err != nil || !filepath.IsLocal(below) {
			continue
		}
		if links[p.Module.Path], err = linkGoroot(b.cache, p.Module.Dir); err != nil {
			return nil, err
		}
	}
	return links, nil
}

// requireRingtail writes the module that requires Ringtail. It returns the directory of the clone, if the build uses one.
func (b *build) requireRingtail(required goModule, clone string) (string, error) {
	v := required.Version
	if info, ok := debug.ReadBuildInfo(); ok && v == "" && clone == "" && info.Main.Sum != "" { // installed from a module proxy
		v = info.Main.Version
	}
	if v == "" && clone == "" {
		_, file, _, _ := runtime.Caller(0)
		if clone = filepath.Join(file, "../../.."); !isClone(clone) {
			return "", usageError("the source of Ringtail is not known; name its clone by -ringtail=DIR")
		}
	}
	var sums []byte
	if clone != "" {
		if clone = inDir(b.dir, clone); !isClone(clone) {
			return "", usageError("-ringtail: %s is not a clone of Ringtail, or is older than this command", clone)
		}
		sums, _ = os.ReadFile(filepath.Join(clone, "go.sum")) // go looks up the checksums that are missing
	}
	gomod := fmt.Sprintf("module ringtail.invalid/require\n\ngo %s\n\nrequire %s %s\n", strings.TrimPrefix(oldestGo, "go"), ringtailModule, cmp.Or(v, "v0.0.0"))
	return clone, writeFiles(filepath.Join(b.temp, "require"), map[string]string{"go.mod": gomod, "go.sum": string(sums)})
}

func isClone(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "autohost", "autohost.go"))
	return err == nil && filepath.IsAbs(dir)
}

func writeFiles(dir string, files map[string]string) error {
	err := os.MkdirAll(dir, 0o777)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666))
	}
	return err
}

// reportRaised prints the program's dependencies whose versions have changed.
func (b *build) reportRaised(before, after []goPackage) {
	old := map[string]string{}
	for _, p := range before {
		old[p.Module.Path] = p.Module.Version
	}
	for _, p := range after {
		if m := p.Module; old[m.Path] != "" && old[m.Path] != m.Version {
			fmt.Fprintf(b.con.err, "ringtail: raised %s from %s to %s for this build\n", m.Path, old[m.Path], m.Version)
			delete(old, m.Path)
		}
	}
}

// flagsWith writes an overlay, and returns the flags with which go reads the workspace. They override GOFLAGS.
func (b *build) flagsWith(o *overlay.Overlay) ([]string, error) {
	file, err := o.Write(b.cache, b.replaced)
	return []string{"-overlay=" + file, "-mod=readonly", "-modfile="}, err
}

// compile runs go build.
func (b *build) compile() error {
	o, err := overlay.ForBuild(b.env.GOROOT)
	if err != nil {
		return asUsage(err)
	}
	for _, p := range b.mains {
		o.Add(filepath.Join(p.Dir, importFile), []byte(importText))
	}
	packages := b.args.packages
	if len(packages) > 0 && isGoFile(packages[0]) { // go wants the same spelling of the directory for all files
		dir, _ := filepath.Split(packages[0])
		packages = append(slices.Clone(packages), dir+importFile)
	}
	flags, err := b.flagsWith(o)
	if err != nil {
		return err
	}
	c := b.goCommand(slices.Concat([]string{"build"}, flags, b.args.flags, packages)...)
	c.Stdout = b.con.out
	return goFailure(c.Run())
}
