package main

import (
	"bytes"
	"cmp"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// A rewriter has one package with its types.
type rewriter struct {
	fset  *token.FileSet
	files []*file
	info  types.Info
	pkg   *types.Package

	usesCgo     bool
	hasAssembly bool

	homes    map[*types.Var]*file    // the variables of this package that each process owns
	aliases  map[string]bool         // the names that go:linkname gives to another symbol
	imported map[*types.Package]bool // caches whether processes own the variables of another package
	record   record
}

// A file is a parsed file with its changes.
type file struct {
	*ast.File
	path, text string
	inserts    []insert
	tail       strings.Builder // declarations to append
}

func (f *file) isTest() bool { return strings.HasSuffix(f.path, "_test.go") }

// hasCounters reports whether the file declares the counters of -cover.
func (f *file) hasCounters() bool { return filepath.Base(f.path) == "covervars.go" }

// load parses a package and checks its types.
func load(c compilation) (*rewriter, error) {
	r := &rewriter{
		fset: token.NewFileSet(),
		info: types.Info{
			Types: map[ast.Expr]types.TypeAndValue{},
			Uses:  map[*ast.Ident]types.Object{},
			Defs:  map[*ast.Ident]types.Object{},
		},
		usesCgo:     c.hasFile("_cgo_gotypes.go"),
		hasAssembly: c.value("-symabis") != "",
		homes:       map[*types.Var]*file{},
		aliases:     map[string]bool{},
		imported:    map[*types.Package]bool{},
	}
	var trees []*ast.File
	for _, path := range c.files {
		f, err := parse(r.fset, path)
		if err != nil {
			return nil, err
		}
		r.files = append(r.files, f)
		trees = append(trees, f.File)
	}
	lookup, err := readImportConfig(c.value("-importcfg"))
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: importer.ForCompiler(r.fset, "gc", lookup)}
	r.pkg, err = config.Check(c.value("-p"), r.fset, trees, &r.info)
	return r, err
}

func parse(fset *token.FileSet, path string) (*file, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	tree, err := parser.ParseFile(fset, path, text, parser.ParseComments|parser.SkipObjectResolution)
	return &file{File: tree, path: path, text: string(text)}, err
}

// readImportConfig reads the file of the compiler's flag -importcfg, and returns a function that opens a compiled package.
func readImportConfig(name string) (importer.Lookup, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[key] = value
	}
	return func(path string) (io.ReadCloser, error) {
		path = cmp.Or(values["importmap "+path], path)
		return openArchive(values["packagefile "+path])
	}, nil
}

// openArchive opens a compiled package for package importer. Go 1.28 marks the types in it as the compiler's private
// format ('p'), which importer refuses, but still writes the unified format ('u'). The public way, go list -export,
// would check the types of every dependency a second time.
func openArchive(name string) (io.ReadCloser, error) {
	data, err := os.ReadFile(name)
	if _, exported, ok := bytes.Cut(data, []byte("\n$$B\n")); ok && bytes.HasPrefix(exported, []byte("p")) {
		exported[0] = 'u'
	}
	return io.NopCloser(bytes.NewReader(data)), err
}
