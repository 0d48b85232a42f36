package main

import (
	"cmp"
	"errors"
	"fmt"
	"go/version"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file writes the temporary workspace of a build. It contains the user's modules, and one more that requires Ringtail.
// A changed copy of go.mod would not do: it would need Ringtail's go line, which can change the meaning of the user's code.

// A workspace is what a build adds to the user's project.
type workspace struct {
	requires    []goRequirement
	directories map[string]string // by the path of the module that they replace
}

// writeWorkspace writes go.work, and makes all further commands use it.
func (b *builder) writeWorkspace(p *project) error {
	w := &workspace{directories: map[string]string{}}
	if !p.ringtail.Main {
		w.requires = append(w.requires, goRequirement{ringtailModule, cmp.Or(b.source.version, "v0.0.0")})
		if b.source.version == "" {
			w.directories[ringtailModule] = b.source.dir
		}
	}
	if err := errors.Join(b.linkCachedMains(p, w), b.useVendored(p, w)); err != nil {
		return err
	}
	sums, _ := os.ReadFile(filepath.Join(b.source.dir, "go.sum")) // go looks up the checksums that are missing
	b.variables = append(b.variables, "GOWORK="+filepath.Join(b.temp, "go.work"))
	return errors.Join(
		writeFiles(b.temp, map[string]string{"go.work": w.goWork(b.goVersion(), p), "go.work.sum": p.sums}),
		writeFiles(filepath.Join(b.temp, "require"), map[string]string{"go.mod": w.goMod(), "go.sum": string(sums)}),
	)
}

// goMod returns the go.mod of the module that has the requirements.
func (w *workspace) goMod() string {
	text := fmt.Sprintf("module ringtail.invalid/require\ngo %s\n", strings.TrimPrefix(oldestGo, "go"))
	for _, r := range w.requires {
		text += fmt.Sprintf("require %q %s\n", r.Path, r.Version)
	}
	return text
}

// goWork returns the text of go.work. The workspace's directories take precedence over the project's replacements.
func (w *workspace) goWork(goVersion string, p *project) string {
	var work strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&work, format+"\n", args...) }
	line("go %s", strings.TrimPrefix(goVersion, "go"))
	settings := map[string]string{}
	if p.Go != "" { // otherwise the line above would select the defaults of GODEBUG
		settings["default"] = version.Lang("go" + p.Go)
	}
	for _, s := range p.Godebug {
		settings[s.Key] = s.Value
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		line("godebug %s=%s", key, settings[key])
	}
	line("use ./require")
	for _, u := range p.Use {
		line("use %q", inDir(p.dir, u.DiskPath))
	}
	for _, r := range p.Replace {
		if r.New.Version == "" {
			r.New.Path = inDir(p.dir, r.New.Path)
		}
		if w.directories[r.Old.Path] == "" {
			line("replace %q %s => %q %s", r.Old.Path, r.Old.Version, r.New.Path, r.New.Version)
		}
	}
	for _, module := range slices.Sorted(maps.Keys(w.directories)) {
		line("replace %q => %q", module, w.directories[module])
	}
	return work.String()
}

// linkCachedMains replaces each module in the module cache that has one of the programs with a symbolic link to it,
// because go allows no overlay in the module cache.
func (b *builder) linkCachedMains(p *project, w *workspace) (err error) {
	for _, main := range mainsOf(p.packages) {
		if below, err := filepath.Rel(b.env.GOMODCACHE, main.Module.Dir); err != nil || !filepath.IsLocal(below) {
			continue
		}
		if w.directories[main.Module.Path], err = linkGoroot(b.cache, main.Module.Dir); err != nil {
			return err
		}
	}
	return nil
}

// writeFiles creates dir, and writes files into it.
func writeFiles(dir string, files map[string]string) error {
	err := os.MkdirAll(dir, 0o777)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666))
	}
	return err
}
