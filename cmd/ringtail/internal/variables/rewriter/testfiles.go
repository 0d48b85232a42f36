package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// testPackages are the packages by which an init function of a test sets up the test binary itself.
var testPackages = []string{"flag", "testing", "os", "os/exec", "io/ioutil"}

// preparesTest reports whether a function of a test file uses the test's variables, its flags or the
// machine, directly or through other functions of the test. A process must not repeat such an init
// function. The other init functions configure the program, by setters or registrations.
func (r *rewriter) preparesTest(d *ast.FuncDecl, visited map[*ast.FuncDecl]bool) bool {
	if d == nil || visited[d] {
		return false
	}
	visited[d] = true
	for n := range ast.Preorder(d) {
		id, ok := n.(*ast.Ident)
		if !ok {
			continue
		}
		object := r.info.Uses[id]
		if object == nil || object.Pkg() == nil {
			continue
		}
		if v := r.variableOf(id); v != nil && r.inTestFile(v) {
			return true
		}
		if slices.Contains(testPackages, object.Pkg().Path()) || r.preparesTest(r.testFunction(object), visited) {
			return true
		}
	}
	return false
}

func (r *rewriter) inTestFile(object types.Object) bool {
	return strings.HasSuffix(r.fset.Position(object.Pos()).Filename, "_test.go")
}

// testFunction returns the declaration of a function or method in a test file of this package, or nil.
func (r *rewriter) testFunction(object types.Object) *ast.FuncDecl {
	function, ok := object.(*types.Func)
	if !ok || function.Pkg() != r.pkg || !r.inTestFile(function) {
		return nil
	}
	for _, f := range r.files {
		for _, d := range f.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && r.info.Defs[d.Name] == function.Origin() {
				return d
			}
		}
	}
	return nil
}

// recordAssignments makes the assignments of a test file to the program's variables leave records, so
// that later processes can inherit the values.
func (r *rewriter) recordAssignments(f *file) {
	ast.Inspect(f.File, func(n ast.Node) bool {
		var statements []ast.Stmt
		switch n := n.(type) {
		case *ast.FuncDecl:
			return r.usesCgo || !r.isRepeated(f, n)
		case *ast.BlockStmt:
			statements = n.List
		case *ast.CaseClause:
			statements = n.Body
		case *ast.CommClause:
			statements = n.Body
		}
		for _, s := range statements {
			if a, ok := s.(*ast.AssignStmt); ok && a.Tok != token.DEFINE {
				r.recordAssignment(f, a)
			}
		}
		return true
	})
}

func (r *rewriter) recordAssignment(f *file, a *ast.AssignStmt) {
	for _, target := range a.Lhs {
		if name, text := r.settingOf(target); name != "" {
			call := fmt.Sprintf("; ringtailAssigned(%q, &%s, func() interface{} { return &%[2]s })", name, text)
			f.inserts = append(f.inserts, insert{a.End(), call})
		}
	}
}

// settingOf returns the full name and the redirected text of e, if e is a variable that processes own, or a field of one.
func (r *rewriter) settingOf(e ast.Expr) (name, text string) {
	if v := r.variableOf(e); r.isOwned(v) && !r.inTestFile(v) {
		return v.Pkg().Path() + "." + v.Name(), beforeUse + types.ExprString(e) + afterUse
	}
	field, ok := e.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	if name, text = r.settingOf(field.X); name == "" {
		return "", ""
	}
	return name + "." + field.Sel.Name, text + "." + field.Sel.Name
}
