package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// A loader type-checks the declarations of modules from their source. Platforms share the parsed files, and the
// versions of a module share the packages that they import from the standard library and from other modules.
type loader struct {
	fset     *token.FileSet
	files    map[string]*ast.File      // by path
	packages map[string]*types.Package // by platform, directory and imported packages
}

func newLoader() *loader {
	return &loader{fset: token.NewFileSet(), files: map[string]*ast.File{}, packages: map[string]*types.Package{}}
}

// A listedPackage is the description of a package by go list.
type listedPackage struct {
	ImportPath, Name, Dir string
	GoFiles, Imports      []string
	ImportMap             map[string]string // from paths in the source to those of vendored packages
	DepOnly               bool
	Module                struct{ Path string }
}

// load returns the packages of the module in dir that other modules can import, on a platform such as linux/amd64.
func (l *loader) load(dir, platform string) (*apidiff.Module, error) {
	goos, goarch, _ := strings.Cut(platform, "/")
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Name,Dir,GoFiles,Imports,ImportMap,DepOnly,Module", "./...")
	list.Dir, list.Stderr = dir, os.Stderr
	list.Env = append(list.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s for %s: %w", dir, platform, err)
	}
	module, checked := new(apidiff.Module), map[string]*types.Package{"unsafe": types.Unsafe}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage // go list prints it after the packages that it imports
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		if p.ImportPath == "unsafe" || p.Name == "main" {
			continue
		}
		if checked[p.ImportPath], err = l.check(&p, platform, checked); err != nil {
			return nil, fmt.Errorf("%s for %s: %w", p.ImportPath, platform, err)
		}
		if !p.DepOnly && !slices.Contains(strings.Split(p.ImportPath, "/"), "internal") {
			module.Path, module.Packages = p.Module.Path, append(module.Packages, checked[p.ImportPath])
		}
	}
	if len(module.Packages) == 0 {
		return nil, fmt.Errorf("%s has no packages for %s", dir, platform)
	}
	return module, nil
}

// check type-checks a package whose imports are in checked.
func (l *loader) check(p *listedPackage, platform string, checked map[string]*types.Package) (*types.Package, error) {
	key := platform + " " + p.Dir
	for _, path := range p.Imports {
		key += fmt.Sprintf(" %p", checked[path])
	}
	if pkg := l.packages[key]; pkg != nil {
		return pkg, nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := l.parse(filepath.Join(p.Dir, name))
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	_, goarch, _ := strings.Cut(platform, "/")
	config := types.Config{
		IgnoreFuncBodies: true,
		Sizes:            types.SizesFor("gc", goarch),
		Importer:         importer(func(path string) *types.Package { return checked[cmp.Or(p.ImportMap[path], path)] }),
	}
	pkg, err := config.Check(p.ImportPath, l.fset, files, nil)
	l.packages[key] = pkg
	return pkg, err
}

// parse returns a file whose functions have empty bodies, which saves most of its memory.
func (l *loader) parse(path string) (*ast.File, error) {
	if file := l.files[path]; file != nil {
		return file, nil
	}
	file, err := parser.ParseFile(l.fset, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
			f.Body.List = nil
		}
	}
	l.files[path] = file
	return file, nil
}

// An importer is a [types.Importer] for packages that have been checked.
type importer func(path string) *types.Package

func (i importer) Import(path string) (*types.Package, error) { return i(path), nil }
