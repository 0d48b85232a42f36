package repotest

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

const gvisorlink = "stack/gvisorlink"

// linksGVisor lists the packages whose tests may link gvisorlink, each with the reason. One import
// of gvisorlink makes gVisor's TCP the default in the whole test binary.
var linksGVisor = map[string]string{
	"api":                         "the misuse table narrows gVisor's range of ports",
	"api/internal/netapitest":     "the storms check that gVisor keeps no endpoint",
	"cmd/ringtail/internal/proxy": "a test replaces the address of a running host",
	"sim":                         "a test inspects gVisor's endpoints; the TCP of a world does not depend on imports",
	"stack":                       "benchmarks run a bare netstack; TestMain restores the default TCP",
}

// hostConstructors are the functions that create a host, by import path.
var hostConstructors = map[string]string{
	module:            "Open",
	module + "/core":  "Open",
	module + "/stack": "New",
}

// TestSuitesRunOnTheDefaultTCP checks that no test binary of any module runs on gVisor's TCP by
// accident. Either it does not link gvisorlink, or its tests name the TCP of their hosts.
func TestSuitesRunOnTheDefaultTCP(t *testing.T) {
	r := repo(t)
	linked := testBinariesThatLink(r, gvisorlink)
	delete(linked, gvisorlink) // its own tests are about the effects of linking it
	for pkg, file := range linked {
		if linksGVisor[pkg] == "" {
			t.Errorf("%s links %s, so all tests of its package run on gVisor's TCP: move that test to another package", file, gvisorlink)
		}
	}
	for pkg := range linksGVisor {
		if linked[pkg] == "" {
			t.Errorf("the tests of %s no longer link %s: remove the package from linksGVisor", pkg, gvisorlink)
		}
	}
	for _, f := range r.files {
		if f.test && slices.ContainsFunc(f.Decls, restoresDefaultTCP) {
			delete(linked, f.pkg)
		}
	}
	for _, f := range r.files {
		if !f.test || linked[f.pkg] == "" {
			continue
		}
		if strings.HasPrefix(f.name, "api/example_") {
			continue // users copy the examples, so they set only the fields that they need
		}
		for _, decl := range f.Decls {
			if createsHost(f, decl) && !setsField(decl, "TCP") {
				t.Errorf("%s creates a host without setting Config.TCP. The host gets gVisor's TCP, because %s links %s",
					r.pos(f, decl), linked[f.pkg], gvisorlink)
			}
		}
	}
}

// testBinariesThatLink returns the packages whose test binaries link target, directly or through
// other packages. The value is the name of a file whose import causes that.
func testBinariesThatLink(r *tree, target string) map[string]string {
	linkers := map[string]bool{target: true} // without their tests
	binaries := map[string]string{}
	for known := 0; known < len(linkers); {
		known = len(linkers)
		for _, f := range r.files {
			for path := range f.imports() {
				pkg, isOurs := strings.CutPrefix(path, module)
				if !isOurs || !linkers[strings.TrimPrefix(pkg, "/")] {
					continue
				}
				binaries[f.pkg] = f.name
				if !f.test {
					linkers[f.pkg] = true
				}
			}
		}
	}
	return binaries
}

// createsHost reports whether a declaration of f uses one of hostConstructors.
func createsHost(f *goFile, decl ast.Decl) bool {
	imports := f.imports()
	for node := range ast.Preorder(decl) {
		for path, function := range hostConstructors {
			selector, ok := node.(*ast.SelectorExpr)
			if ok && selector.Sel.Name == function && isIdent(selector.X, imports[path]) {
				return true
			}
		}
	}
	return false
}

// restoresDefaultTCP reports whether a declaration is a TestMain that resets hostaccess.Linked. Only
// the packages below stack can do that.
func restoresDefaultTCP(decl ast.Decl) bool {
	function, ok := decl.(*ast.FuncDecl)
	return ok && function.Name.Name == "TestMain" && setsField(decl, "Linked")
}

// setsField reports whether a declaration sets a field, in a literal or by an assignment.
func setsField(decl ast.Decl, name string) bool {
	isField := func(e ast.Expr) bool {
		selector, ok := e.(*ast.SelectorExpr)
		return ok && selector.Sel.Name == name
	}
	for node := range ast.Preorder(decl) {
		if pair, ok := node.(*ast.KeyValueExpr); ok && isIdent(pair.Key, name) {
			return true
		}
		if assignment, ok := node.(*ast.AssignStmt); ok && slices.ContainsFunc(assignment.Lhs, isField) {
			return true
		}
	}
	return false
}

func isIdent(e ast.Expr, name string) bool {
	ident, ok := e.(*ast.Ident)
	return ok && ident.Name == name
}
