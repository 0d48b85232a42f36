package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// useVendored replaces each vendored module with its directory, because go cannot mix a vendor directory with the module
// cache. It leaves out the modules that Ringtail needs: their vendored copies have only the packages that the project imports.
func (b *builder) useVendored(p *project, w *workspace) error {
	if p.vendor == "" {
		return nil
	}
	list, err := os.ReadFile(filepath.Join(p.vendor, "modules.txt"))
	if err != nil {
		return err
	}
	own, err := decodeAll[goModule](b.goCommand("list", "-m", "-json")) // modules.txt may also name these
	if err != nil {
		return err
	}
	languages := map[string]string{}
	for _, pkg := range p.packages {
		languages[pkg.Module.Path] = pkg.Module.GoVersion
	}
	for _, m := range parseVendorList(string(list)) {
		if b.source.needs(m.Path) || slices.ContainsFunc(own, func(o goModule) bool { return o.Path == m.Path }) {
			continue
		}
		w.requires = append(w.requires, m) // before Go 1.17, a go.mod omitted indirect dependencies
		w.directories[m.Path] = filepath.Join(p.vendor, m.Path)

		// A replacement needs a go.mod, which go mod vendor has left out.
		dir := filepath.Join(b.temp, "vendored", m.Path)
		p.replaced[filepath.Join(p.vendor, m.Path, "go.mod")] = filepath.Join(dir, "go.mod")
		text := fmt.Sprintf("module %q\ngo %s\n", m.Path, cmp.Or(languages[m.Path], "1.16"))
		if err := writeFiles(dir, map[string]string{"go.mod": text}); err != nil {
			return err
		}
	}
	return nil
}

// parseVendorList returns the modules in vendor/modules.txt. The entry of a module begins with "# PATH VERSION".
func parseVendorList(text string) (modules []goRequirement) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) >= 3 && words[0] == "#" && words[2] != "=>" {
			modules = append(modules, goRequirement{words[1], words[2]})
		}
	}
	return modules
}
