package variables

import (
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

//go:embed rewriter/main.go rewriter/load.go rewriter/text.go rewriter/uses.go
//go:embed rewriter/initialize.go rewriter/testfiles.go rewriter/record.go
var rewriterSource embed.FS

// buildRewriter returns the path of the rewriter, and a hash that changes with its source. It is built
// with the user's Go, because only that release's go/types knows its syntax and reads its compiled packages.
func (b Build) buildRewriter(ctx context.Context) (program, id string, err error) {
	if id, err = rewriterID(b.Version); err != nil {
		return "", "", err
	}
	program = filepath.Join(b.Cache, id+"-rewriter.exe") // Windows needs the suffix
	if _, err := os.Stat(program); err == nil {
		return program, id, nil
	}
	temporary, err := os.MkdirTemp(b.Cache, "new")
	if err != nil {
		return "", "", err
	}
	defer os.RemoveAll(temporary)
	if err := os.CopyFS(temporary, rewriterSource); err != nil {
		return "", "", err
	}
	if err := os.WriteFile(filepath.Join(temporary, "go.mod"), []byte("module ringtail\ngo 1.26\n"), 0o666); err != nil {
		return "", "", err
	}
	// An empty GOFLAGS would not override the value from "go env -w".
	env := []string{"GOOS=" + runtime.GOOS, "GOARCH=" + runtime.GOARCH, "GOFLAGS=-buildvcs=false", "GOWORK=off", "GO111MODULE=on"}
	if _, err := b.output(ctx, temporary, env, "build", "-o", "program", "./rewriter"); err != nil {
		return "", "", err
	}
	return program, id, os.Rename(filepath.Join(temporary, "program"), program) // other commands may share the cache
}

func rewriterID(goVersion string) (string, error) {
	hash := sha256.New()
	fmt.Fprintln(hash, goVersion, runtime.GOOS, runtime.GOARCH)
	names, err := fs.Glob(rewriterSource, "rewriter/*")
	if err != nil {
		return "", err
	}
	for _, name := range names {
		text, err := rewriterSource.ReadFile(name)
		if err != nil {
			return "", err
		}
		hash.Write(text)
	}
	return fmt.Sprintf("%.8x", hash.Sum(nil)), nil
}
