package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

// rewrite returns the files that replace those of a package.
func rewrite(c compilation) ([]source, error) {
	r, err := load(c)
	if err != nil {
		return nil, err
	}
	r.record = record{path: r.pkg.Path(), name: r.pkg.Name()}
	if r.usesCgo {
		// The variables of C exist once, and its initialization may not be repeatable.
		r.record.sharedBecause = "cgo"
	} else {
		r.findVariables()
		r.repeatInitializers()
		r.repeatInitFunctions()
	}
	var files []source
	for _, f := range r.files {
		r.redirectFunctions(f)
		if f.isTest() {
			r.recordAssignments(f)
		}
		files = append(files, f.source())
	}
	return slices.Insert(files, 0, r.record.source()), nil
}

// unchanged returns the files of a package that could not be rewritten, with a record that says so.
func unchanged(c compilation) ([]source, error) {
	tree, err := parser.ParseFile(token.NewFileSet(), c.files[0], nil, parser.PackageClauseOnly)
	if err != nil {
		return nil, err
	}
	r := record{path: c.value("-p"), name: tree.Name.Name, sharedBecause: "rewriting it failed"}
	files := []source{r.source()}
	for _, path := range c.files {
		files = append(files, source{path: path})
	}
	return files, nil
}

// findVariables finds the variables that processes own. Those of the test and the counters of -cover stay shared.
func (r *rewriter) findVariables() {
	embedded := map[*file]bool{}
	for _, f := range r.files {
		for _, words := range directives(f) {
			if words[0] == "//go:linkname" && len(words) == 3 {
				r.aliases[words[1]] = true
			}
			embedded[f] = embedded[f] || words[0] == "//go:embed"
		}
	}
	for _, f := range r.files {
		if f.isTest() || f.hasCounters() {
			continue
		}
		for _, spec := range variableSpecs(f) {
			for _, name := range spec.Names {
				r.addVariable(f, r.info.Defs[name].(*types.Var), len(spec.Values) > 0, r.hasAssembly || embedded[f])
			}
		}
	}
}

// addVariable lets processes own v. mayHaveData says that assembly or go:embed may provide its first value.
func (r *rewriter) addVariable(f *file, v *types.Var, hasInitializer, mayHaveData bool) {
	if r.aliases[v.Name()] && !hasInitializer {
		return // another package declares it
	}
	r.homes[v] = f
	if v.Name() == "_" {
		return
	}
	r.record.variables = append(r.record.variables, v.Name())
	if !hasInitializer && (mayHaveData || isString(v)) {
		r.record.copyFirstValue(v.Name())
	}
}

// isString reports whether the linker's flag -X may set v.
func isString(v *types.Var) bool { return types.Identical(v.Type(), types.Typ[types.String]) }

// directives returns the words of each comment that begins with "//go:".
func directives(f *file) (all [][]string) {
	for _, group := range f.Comments {
		for _, c := range group.List {
			if strings.HasPrefix(c.Text, "//go:") {
				all = append(all, strings.Fields(c.Text))
			}
		}
	}
	return all
}

func variableSpecs(f *file) (specs []*ast.ValueSpec) {
	for _, d := range f.Decls {
		if d, ok := d.(*ast.GenDecl); ok && d.Tok == token.VAR {
			for _, spec := range d.Specs {
				specs = append(specs, spec.(*ast.ValueSpec))
			}
		}
	}
	return specs
}

// repeatInitializers makes a function of each initializer. It is in the same file, for the sake of the imports.
func (r *rewriter) repeatInitializers() {
	for _, in := range r.info.InitOrder {
		v := in.Lhs[0]
		f := r.homes[v]
		isSingle := len(in.Lhs) == 1
		switch {
		case f == nil:
		case isSingle && v.Name() == "_" && !r.hasEffect(in.Rhs):
		case isSingle && v.Name() != "_" && (isString(v) && r.isConstant(in.Rhs) || r.isSentinel(in.Rhs)):
			r.record.copyFirstValue(v.Name())
		default:
			fmt.Fprintf(&f.tail, "func %s() { %s = %s }\n", r.record.addStep(), targets(in.Lhs), r.copyOf(f, in.Rhs))
		}
	}
}

// targets returns the left side of an assignment to a process's copies of variables.
func targets(variables []*types.Var) string {
	var list []string
	for _, v := range variables {
		if v.Name() == "_" {
			list = append(list, "_")
		} else {
			list = append(list, beforeUse+v.Name()+afterUse)
		}
	}
	return strings.Join(list, ", ")
}

// hasEffect reports whether e calls a function or receives from a channel.
func (r *rewriter) hasEffect(e ast.Expr) bool {
	for n := range ast.Preorder(e) {
		switch n := n.(type) {
		case *ast.CallExpr:
			if !r.info.Types[n.Fun].IsType() && !r.isConstant(n) {
				return true
			}
		case *ast.UnaryExpr:
			if n.Op == token.ARROW {
				return true
			}
		}
	}
	return false
}

// isSentinel reports whether e makes an error from constants. Such an error never changes, so all
// processes get the test's, and errors.Is works between them and the test.
func (r *rewriter) isSentinel(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	f, ok := r.objectOf(call.Fun).(*types.Func)
	makers := []string{"errors.New", "fmt.Errorf", "github.com/pkg/errors.New", "github.com/pkg/errors.Errorf"}
	if !ok || !slices.Contains(makers, f.FullName()) {
		return false
	}
	return !slices.ContainsFunc(call.Args, func(arg ast.Expr) bool { return !r.isConstant(arg) })
}

// repeatInitFunctions renames the init functions, which cannot be called, and adds new ones that call them.
func (r *rewriter) repeatInitFunctions() {
	for _, f := range r.files {
		for _, d := range f.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && r.isRepeated(f, d) {
				name := r.record.addStep()
				f.inserts = append(f.inserts, insert{d.Name.End(), strings.TrimPrefix(name, "init")})
				fmt.Fprintf(&f.tail, "func init() { %s() }\n", name)
			}
		}
	}
}

// isRepeated reports whether d is an init function that each process runs.
func (r *rewriter) isRepeated(f *file, d *ast.FuncDecl) bool {
	if d.Recv != nil || d.Name.Name != "init" || f.hasCounters() {
		return false
	}
	return !f.isTest() || !r.preparesTest(d, map[*ast.FuncDecl]bool{})
}
