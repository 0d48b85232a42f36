package main

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// The text around a use of a variable.
const (
	beforeUse = "(*ringtailOwn(&"
	afterUse  = "))"
)

// redirectFunctions redirects the uses in all functions of f. The rest of an initializer runs only
// outside of processes. It stays as it is, so that the compiler can still turn it into static data.
func (r *rewriter) redirectFunctions(f *file) {
	ast.Inspect(f.File, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.FuncDecl, *ast.FuncLit:
			f.inserts = append(f.inserts, r.redirect(n)...)
			return false
		}
		return true
	})
}

// redirect returns the inserts that make the code in root use the variables of the caller's process.
func (r *rewriter) redirect(root ast.Node) (inserts []insert) {
	unevaluated := map[ast.Expr]bool{}
	ast.Inspect(root, func(n ast.Node) bool {
		if loop, ok := n.(*ast.RangeStmt); ok && r.needsOnlyLength(loop) {
			unevaluated[loop.X] = true
		}
		e, ok := n.(ast.Expr)
		if !ok {
			return true
		}
		if r.isConstant(e) || unevaluated[e] { // with a call in it, len(array) would be no constant
			return false
		}
		if !r.isOwned(r.variableOf(e)) {
			return true
		}
		inserts = append(inserts, insert{e.Pos(), beforeUse}, insert{e.End(), afterUse})
		return false
	})
	return inserts
}

func (r *rewriter) isConstant(e ast.Expr) bool { return r.info.Types[e].Value != nil }

// needsOnlyLength reports whether a loop is over the indexes of an array. Go does not evaluate such an
// array, so it may be behind a nil pointer.
func (r *rewriter) needsOnlyLength(loop *ast.RangeStmt) bool {
	_, isArray := r.info.TypeOf(loop.X).Underlying().(*types.Array)
	return isArray && loop.Value == nil && !r.hasEffect(loop.X)
}

// variableOf returns the package variable that e names, or nil.
func (r *rewriter) variableOf(e ast.Expr) *types.Var {
	v, ok := r.objectOf(e).(*types.Var)
	if !ok || v.Pkg() == nil || v.Parent() != v.Pkg().Scope() {
		return nil
	}
	return v
}

// objectOf returns what the name in x or y.x refers to, or nil.
func (r *rewriter) objectOf(e ast.Expr) types.Object {
	switch e := e.(type) {
	case *ast.Ident:
		return r.info.Uses[e]
	case *ast.SelectorExpr:
		return r.info.Uses[e.Sel]
	}
	return nil
}

// isOwned reports whether a process may have its own copy of v, which may be nil.
func (r *rewriter) isOwned(v *types.Var) bool {
	switch {
	case v == nil:
		return false
	case v.Pkg() == r.pkg:
		return r.homes[v] != nil || r.aliases[v.Name()]
	case v.Pkg().Path() == "os":
		return v.Name() == "Args"
	}
	owned, ok := r.imported[v.Pkg()]
	if !ok {
		owned = slices.ContainsFunc(v.Pkg().Scope().Names(), func(name string) bool { return strings.HasPrefix(name, ownedMark) })
		r.imported[v.Pkg()] = owned
	}
	return owned
}
