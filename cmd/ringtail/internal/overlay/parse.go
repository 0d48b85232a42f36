package overlay

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"path/filepath"
	"regexp"
	"runtime"
)

// topLevel matches the beginning of a declaration in a formatted file.
var topLevel = regexp.MustCompile(`(?m)^(func|type|var|const) `)

// parse parses a file of a Go that may be newer than the one that has built this program. After
// syntax that it doesn't know, the parser may lose the rest of the file. So parse leaves out each
// declaration with such syntax, and returns an error about the first one along with the tree.
func parse(path string, text []byte) (tree *ast.File, unparsed error) {
	for {
		tree, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution|parser.AllErrors)
		at, ok := firstError(err)
		if !ok {
			return tree, unparsed
		}
		if unparsed == nil {
			unparsed = fmt.Errorf("%s:%d has syntax that %s doesn't know: install ringtail again with the newer Go",
				filepath.Base(path), at.Line, runtime.Version())
		}
		rest := withoutDeclaration(text, at.Offset)
		if bytes.Equal(rest, text) {
			return tree, unparsed
		}
		text = rest
	}
}

// firstError returns the position of the first error that has damaged the tree.
func firstError(err error) (at token.Position, ok bool) {
	list, _ := errors.AsType[scanner.ErrorList](err)
	for _, e := range list {
		if e.Msg != "method must have no type parameters" { // Go 1.26 parses such a method all the same
			return e.Pos, true
		}
	}
	return at, false
}

// withoutDeclaration returns a copy of text with spaces in place of the declaration at an offset.
func withoutDeclaration(text []byte, offset int) []byte {
	from, to := len(text), len(text)
	for _, match := range topLevel.FindAllIndex(text, -1) {
		if match[0] > offset {
			to = match[0]
			break
		}
		from = match[0]
	}
	text = bytes.Clone(text)
	for i := from; i < to; i++ {
		if text[i] != '\n' {
			text[i] = ' '
		}
	}
	return text
}
