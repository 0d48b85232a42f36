package repotest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/ringtail-net/ringtail"

// A tree is the working tree of the repository.
type tree struct {
	root  string // absolute
	fset  *token.FileSet
	texts []text    // every file that is not binary
	files []*goFile // those of them that are Go
}

// text is a file that is not binary.
type text struct {
	name string // relative to the root, with slashes
	data []byte
}

type goFile struct {
	text
	pkg  string // directory relative to the root: the import path's end
	test bool   // name ends in _test.go
	*ast.File
}

// pos returns the position of a node, as name:line.
func (t *tree) pos(f *goFile, n ast.Node) string {
	return f.name + ":" + strconv.Itoa(t.fset.Position(n.Pos()).Line)
}

// packages returns the Go files that are no tests, by directory.
func (t *tree) packages() map[string][]*goFile {
	m := map[string][]*goFile{}
	for _, f := range t.files {
		if !f.test {
			m[f.pkg] = append(m[f.pkg], f)
		}
	}
	return m
}

var load = sync.OnceValues(func() (*tree, error) {
	root, err := filepath.Abs(filepath.FromSlash("../../.."))
	if err != nil {
		return nil, err
	}
	debug.SetGCPercent(-1) // all that is read stays
	t := &tree{root: root, fset: token.NewFileSet()}
	return t, filepath.WalkDir(t.root, t.visit)
})

// repo returns the tree, read once.
func repo(t *testing.T) *tree {
	t.Helper()
	r, err := load()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// maxSize is the size, in bytes, above which a file is skipped: it is a capture or a table.
const maxSize = 1 << 20

// belongsToTool reports whether a file or a directory has a name that git, editors and caches use.
func belongsToTool(name string) bool {
	switch name {
	case ".ci", ".github", ".gitignore":
		return false
	}
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "#") || strings.HasSuffix(name, "~")
}

func (t *tree) visit(file string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	rel, err := filepath.Rel(t.root, file)
	if err != nil {
		return err
	}
	if file != t.root && belongsToTool(d.Name()) {
		if d.IsDir() {
			return fs.SkipDir
		}
		return nil
	}
	info, err := d.Info()
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxSize {
		return err
	}
	data, err := os.ReadFile(file)
	if err != nil || bytes.IndexByte(data, 0) >= 0 {
		return err
	}
	f := text{filepath.ToSlash(rel), data}
	t.texts = append(t.texts, f)
	if path.Ext(f.name) != ".go" || strings.Contains("/"+f.name, "/testdata/") {
		return nil
	}
	parsed, err := parser.ParseFile(t.fset, file, data, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	pkg := path.Dir(f.name)
	if pkg == "." {
		pkg = ""
	}
	t.files = append(t.files, &goFile{f, pkg, strings.HasSuffix(f.name, "_test.go"), parsed})
	return nil
}

// imports returns the paths that a file imports, and the name of each in it.
func (f *goFile) imports() map[string]string {
	m := map[string]string{}
	for _, i := range f.Imports {
		p := strings.Trim(i.Path.Value, `"`)
		m[p] = path.Base(p)
		if i.Name != nil {
			m[p] = i.Name.Name
		}
	}
	return m
}
