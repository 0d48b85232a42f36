package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/version"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// An insert is text to add at a position. It has no line break.
type insert struct {
	at   token.Pos
	text string
}

// edited returns a part of f with inserts. Inserts at one position keep their order.
func (f *file) edited(from, to token.Pos, inserts []insert) string {
	slices.SortStableFunc(inserts, func(a, b insert) int { return cmp.Compare(a.at, b.at) })
	var b strings.Builder
	for _, in := range inserts {
		b.WriteString(f.text[from-f.FileStart : in.at-f.FileStart])
		b.WriteString(in.text)
		from = in.at
	}
	b.WriteString(f.text[from-f.FileStart : to-f.FileStart])
	return b.String()
}

// source returns f with all its changes.
func (f *file) source() source {
	if len(f.inserts) == 0 && f.tail.Len() == 0 {
		return source{path: f.path}
	}
	text := f.edited(f.FileStart, f.FileEnd, append(f.inserts, f.directoryInserts()...))
	text = strings.TrimPrefix(text, "\ufeff") // a byte order mark is allowed only at the beginning
	return source{f.path, fmt.Sprintf("//line %s:1:1\n%s\n%s", f.path, text, &f.tail)}
}

var lineDirective = regexp.MustCompile(`^/[/*]line ([^:]+):\d`)

// directoryInserts makes the file names in line directives absolute. From Go 1.27 on, the compiler
// looks for a relative name beside the file, and the rewritten file is in another directory.
func (f *file) directoryInserts() (inserts []insert) {
	if version.Compare(runtime.Version(), "go1.27") < 0 {
		return nil
	}
	for _, group := range f.Comments {
		for _, c := range group.List {
			if m := lineDirective.FindStringSubmatch(c.Text); m != nil && !filepath.IsAbs(m[1]) {
				inserts = append(inserts, insert{c.Pos() + token.Pos(len("//line ")), filepath.Dir(f.path) + "/"})
			}
		}
	}
	return inserts
}

// copyOf returns an expression of f with its uses redirected, for another place in the file. It keeps its lines.
func (r *rewriter) copyOf(f *file, e ast.Expr) string {
	at := r.fset.Position(e.Pos())
	return fmt.Sprintf("/*line %s:%d:%d*/%s", at.Filename, at.Line, max(at.Column, 1), f.edited(e.Pos(), e.End(), r.redirect(e)))
}
