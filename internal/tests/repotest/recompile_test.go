package repotest

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// maxRecompiled is the number of other packages that the tests of one package may make Go compile again.
const maxRecompiled = 5

// TestTestsRecompileFewPackages keeps go test fast. A test file inside a package changes that package,
// so Go compiles everything again that the package's tests import and that depends on the package.
func TestTestsRecompileFewPackages(t *testing.T) {
	imports, testImports := importGraph{}, importGraph{}
	inside := map[string]string{} // one test file inside each package that has any
	for _, f := range repo(t).files {
		if !f.test {
			imports.add(f)
			continue
		}
		testImports.add(f)
		if !strings.HasSuffix(f.Name.Name, "_test") {
			inside[f.pkg] = f.name
		}
	}
	for pkg, file := range inside {
		recompiled := imports.reach(testImports[pkg])
		maps.DeleteFunc(recompiled, func(other string, _ bool) bool { return !imports.reach(imports[other])[pkg] })
		if len(recompiled) > maxRecompiled {
			t.Errorf("%s makes Go compile %d packages again: move the file to an external test package, "+
				"or the code that it tests to an internal package", file, len(recompiled))
		}
	}
}

// An importGraph lists the packages of this repository that each package imports, by directory.
type importGraph map[string][]string

func (g importGraph) add(f *goFile) {
	for path := range f.imports() {
		pkg, isOurs := strings.CutPrefix(path, module)
		pkg = strings.TrimPrefix(pkg, "/")
		if isOurs && !slices.Contains(g[f.pkg], pkg) {
			g[f.pkg] = append(g[f.pkg], pkg)
		}
	}
}

// reach returns some packages, and all packages that they depend on.
func (g importGraph) reach(from []string) map[string]bool {
	reached := map[string]bool{}
	for queue := slices.Clone(from); len(queue) > 0; queue = queue[1:] {
		if !reached[queue[0]] {
			reached[queue[0]] = true
			queue = append(queue, g[queue[0]]...)
		}
	}
	return reached
}
