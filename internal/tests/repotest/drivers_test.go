package repotest

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestLinkedDrivers follows imports to any depth. A driver registers itself in init, so the linker
// keeps it even in a program that has no way to open it.
func TestLinkedDrivers(t *testing.T) {
	drivers := append([]string{"hal/loopback", "kernel", "rdma"}, realDrivers...)
	packages := repo(t).packages()
	for pkg, want := range map[string][]string{
		"wireguard/netstack": {"hal/tun"}, // its device is a tun.Pipe
		"gateway":            nil,         // the drop-in's users call Join and JoinPackets
	} {
		importers := importersFrom(packages, pkg)
		got := slices.DeleteFunc(slices.Sorted(maps.Keys(importers)), func(p string) bool { return !slices.Contains(drivers, p) })
		if slices.Equal(got, want) {
			continue
		}
		t.Errorf("%s links the drivers %q, want %q: a program should link only what it can open", pkg, got, want)
		for _, driver := range got {
			t.Logf("%s is imported by %s", driver, importers[driver])
		}
	}
}

// importersFrom maps each package of this module that pkg depends on, on any system, to the name of a
// file that imports it.
func importersFrom(packages map[string][]*goFile, pkg string) map[string]string {
	importers := map[string]string{}
	for queue := []string{pkg}; len(queue) > 0; queue = queue[1:] {
		for _, f := range packages[queue[0]] {
			for imp := range f.imports() {
				to, isOurs := strings.CutPrefix(imp, module)
				if to = strings.TrimPrefix(to, "/"); isOurs && importers[to] == "" {
					importers[to] = f.name
					queue = append(queue, to)
				}
			}
		}
	}
	return importers
}
