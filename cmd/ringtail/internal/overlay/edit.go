package overlay

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/version"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// A place is a change of Go's source.
type place struct {
	files  string // a pattern of path.Match, below GOROOT/src
	name   string // of a function, a struct type, or a method as "Type.name"; empty: all in the files
	change change
}

// A change returns the edits of one declaration: none if the declaration lacks what it looks for. Its
// text is one line, so that stack traces keep their line numbers. Outside of package runtime it
// may use the packages in imports.
type change func(f *file, d declaration) []edit

// imports lists the packages that a change may use, with the names under which it uses them.
var imports = []struct{ name, path string }{
	{"ringtail", "runtime"},
	{"ringtailsys", "internal/runtime/sys"},
}

// A declaration is a function with a body, or a struct type.
type declaration struct {
	name       string
	parameters []string  // of a function: the receiver or "", and then the parameters
	body       ast.Node  // the statements or the fields
	begin, end token.Pos // between the braces of body
}

// An edit replaces a part of a file, or inserts text if the part is empty.
type edit struct {
	from, to token.Pos
	text     string
}

// first inserts a statement at the beginning of a function. In it $0 is the receiver, and $1 the
// first parameter.
func first(statement string) change {
	return func(_ *file, d declaration) []edit {
		return expand(edit{d.begin, d.begin, statement + ";"}, d.parameters)
	}
}

// last is first for the end of a function.
func last(statement string) change {
	return func(_ *file, d declaration) []edit {
		return expand(edit{d.end, d.end, ";" + statement}, d.parameters)
	}
}

// addField appends a field to a struct type whose closing brace has a line of its own.
func addField(field string) change {
	return func(_ *file, d declaration) []edit { return []edit{{d.end, d.end, field + ";"}} }
}

// calls replaces each call of the function or method of this name. In text $0 is what was called, and
// $1 the first argument.
func calls(name, text string) change {
	return func(f *file, d declaration) (edits []edit) {
		for n := range ast.Preorder(d.body) {
			if call, ok := n.(*ast.CallExpr); ok && nameOf(call.Fun) == name {
				parts := []string{f.textOf(call.Fun)}
				for _, arg := range call.Args {
					parts = append(parts, f.textOf(arg))
				}
				edits = append(edits, expand(edit{call.Pos(), call.End(), text}, parts)...)
			}
		}
		return edits
	}
}

// ifCalls applies a change only to the functions that call a function or method of this name.
func ifCalls(name string, c change) change {
	return func(f *file, d declaration) []edit {
		if len(calls(name, "")(f, d)) == 0 {
			return nil
		}
		return c(f, d)
	}
}

// ifMethod applies a change only to the methods whose receiver has a name.
func ifMethod(c change) change {
	return func(f *file, d declaration) []edit {
		if len(d.parameters) == 0 || d.parameters[0] == "" {
			return nil
		}
		return c(f, d)
	}
}

// since applies a change only to this release of Go and later ones, and to a Go of unknown release.
func since(release string, c change) change {
	return func(f *file, d declaration) []edit {
		if f.release != "" && version.Compare(f.release, release) < 0 {
			return []edit{{d.begin, d.begin, ""}} // the place counts as found
		}
		return c(f, d)
	}
}

// reads replaces each use of the field of this name, except assignments to it. In text $0 is the struct.
func reads(field, text string) change {
	return func(f *file, d declaration) (edits []edit) {
		var assigned []ast.Expr
		for n := range ast.Preorder(d.body) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				assigned = n.Lhs
			case *ast.SelectorExpr:
				if n.Sel.Name == field && !slices.Contains(assigned, ast.Expr(n)) {
					edits = append(edits, expand(edit{n.Pos(), n.End(), text}, []string{f.textOf(n.X)})...)
				}
			}
		}
		return edits
	}
}

// uses replaces each identifier of this name, which must be that of a package variable only.
func uses(name, text string) change {
	return func(_ *file, d declaration) (edits []edit) {
		for n := range ast.Preorder(d.body) {
			if id, ok := n.(*ast.Ident); ok && id.Name == name {
				edits = append(edits, edit{id.Pos(), id.End(), text})
			}
		}
		return edits
	}
}

// through replaces the field in each x.field.Method, if methods has the name of the method.
func through(field, text string, methods []string) change {
	return func(_ *file, d declaration) (edits []edit) {
		for n := range ast.Preorder(d.body) {
			if method, ok := n.(*ast.SelectorExpr); ok && slices.Contains(methods, method.Sel.Name) {
				if x, ok := method.X.(*ast.SelectorExpr); ok && x.Sel.Name == field {
					edits = append(edits, edit{x.Sel.Pos(), x.Sel.End(), text})
				}
			}
		}
		return edits
	}
}

// expand replaces $0, $1, … in the text of e. It returns no edit if a value is missing.
func expand(e edit, values []string) []edit {
	complete := true
	e.text = os.Expand(e.text, func(digit string) string {
		if i, _ := strconv.Atoi(digit); i < len(values) && values[i] != "" && values[i] != "_" {
			return values[i]
		}
		complete = false
		return ""
	})
	if !complete {
		return nil
	}
	return []edit{e}
}

// parameters returns the name of the receiver, or "", and those of the parameters.
func parameters(fn *ast.FuncDecl) []string {
	names := []string{""}
	if fn.Recv != nil && len(fn.Recv.List[0].Names) > 0 {
		names[0] = fn.Recv.List[0].Names[0].Name
	}
	for _, field := range fn.Type.Params.List {
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
	}
	return names
}

// nameOf returns the name in x, *x and y.x.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.StarExpr:
		return nameOf(e.X)
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// functionName returns the name of fn as a place has it.
func functionName(fn *ast.FuncDecl) string {
	if fn.Recv == nil {
		return fn.Name.Name
	}
	return nameOf(fn.Recv.List[0].Type) + "." + fn.Name.Name
}

// A file is a parsed file of Go's source.
type file struct {
	*ast.File
	text     []byte
	release  string // of Go, such as "go1.26"; empty if unknown
	unparsed error  // why the tree lacks a declaration, or nil
	edits    []edit
}

func (f *file) offset(p token.Pos) int { return int(p - f.FileStart) }

func (f *file) textOf(n ast.Node) string { return string(f.text[f.offset(n.Pos()):f.offset(n.End())]) }

// declarations returns the functions and struct types at the top level of f.
func (f *file) declarations() (all []declaration) {
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if d.Body != nil {
				all = append(all, declaration{functionName(d), parameters(d), d.Body, d.Body.Lbrace + 1, d.Body.Rbrace})
			}
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				if t, ok := spec.(*ast.TypeSpec); ok {
					if s, ok := t.Type.(*ast.StructType); ok {
						all = append(all, declaration{t.Name.Name, nil, s, s.Fields.Opening + 1, s.Fields.Closing})
					}
				}
			}
		}
	}
	return all
}

// edited returns the text of f with its edits.
func (f *file) edited() []byte {
	edits := slices.Clone(f.edits)
	for _, pkg := range imports {
		uses := func(e edit) bool { return strings.Contains(e.text, pkg.name+".") }
		if f.Name.Name != "runtime" && slices.ContainsFunc(f.edits, uses) {
			text := fmt.Sprintf("; import %s %q", pkg.name, pkg.path)
			edits = append(edits, edit{f.Name.End(), f.Name.End(), text})
		}
	}
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	var text []byte
	done := 0
	for _, e := range edits {
		text = append(append(text, f.text[done:f.offset(e.from)]...), e.text...)
		done = f.offset(e.to)
	}
	return append(text, f.text[done:]...)
}

// A source is the directory GOROOT/src.
type source struct {
	dir     string
	release string           // as in a file
	files   map[string]*file // those that were read, by their paths
}

func newSource(goroot string) *source {
	text, _ := os.ReadFile(filepath.Join(goroot, "VERSION")) // a Go that was built from git has none
	line, _, _ := strings.Cut(string(text), "\n")
	return &source{filepath.Join(goroot, "src"), version.Lang(line), map[string]*file{}}
}

// apply records the edits of all places in their files. If one is not found, it records none.
func (s *source) apply(places []place) error {
	edits := map[*file][]edit{}
	for _, p := range places {
		names, _ := fs.Glob(os.DirFS(s.dir), p.files)
		found := false
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			f, err := s.read(filepath.Join(s.dir, name))
			if err != nil {
				return err
			}
			for _, d := range f.declarations() {
				if p.name == "" || p.name == d.name {
					more := p.change(f, d)
					edits[f], found = append(edits[f], more...), found || len(more) > 0
				}
			}
			if f.unparsed != nil && (p.name == "" || !found) {
				return f.unparsed
			}
		}
		if !found {
			return fmt.Errorf("%s has changed", strings.TrimSpace(p.files+" "+p.name))
		}
	}
	for f, more := range edits {
		f.edits = append(f.edits, more...)
	}
	return nil
}

func (s *source) read(path string) (*file, error) {
	if f := s.files[path]; f != nil {
		return f, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f := &file{text: text, release: s.release}
	f.File, f.unparsed = parse(path, text)
	s.files[path] = f
	return f, nil
}
