package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestCompilingArgs(t *testing.T) {
	for words, want := range map[string]string{
		"build -o server -tags x ./a ./b":                "build -o=server -tags=x -o=NULL -x ./a ./b",
		"test -C dir -race ./a -sim.seed 5 -own value":   "test -C=dir -race -c -o=NULL -x ./a",
		"test ./a -sim.all -own race -args -tags=x file": "test -c -o=NULL -x ./a",
		"build -a .": "",
		"test . -n":  "",
	} {
		got := strings.Join(compilingArgs(strings.Fields(words), "-x"), " ")
		if want = strings.ReplaceAll(want, "NULL", os.DevNull); got != want {
			t.Errorf("%s: got %q, want %q", words, got, want)
		}
	}
}

func TestLongCompilationShowsProgress(t *testing.T) {
	testenv.Slow(t, "the compiler")
	dir := t.TempDir()
	files := map[string]string{"go.mod": "module m\ngo 1.26"}
	for i := range manyPackages { // they import nothing, and the cache has never seen them
		files[fmt.Sprintf("p%d/p.go", i)] = fmt.Sprintf("package p\nconst Dir = %q", dir)
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		os.MkdirAll(filepath.Dir(path), 0o777)
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	goBuild := exec.Command("go", "build", "./...")
	goBuild.Dir = dir
	shown := func(terminal bool) string {
		var out strings.Builder
		if err := compileAhead(t.Context(), console{err: &out, terminal: terminal}, goBuild); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if got := shown(false); got != "" {
		t.Errorf("without a terminal: %q", got)
	}
	announced := func() string {
		var out strings.Builder
		if err := compileTestsAhead(t.Context(), console{err: &out}, goBuild); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	if got := announced(); !strings.Contains(got, fmt.Sprintf("compiling %d packages", manyPackages)) {
		t.Errorf("the first tests without a terminal: %q", got)
	}
	const clear = "\r\x1b[K"
	first := fmt.Sprintf("%sringtail: compiling %d packages, 0%%", clear, manyPackages)
	if got := shown(true); !strings.HasPrefix(got, first) || !strings.HasSuffix(got, clear) {
		t.Errorf("the first build: %q", got)
	}
	if got := shown(true) + announced(); got != "" {
		t.Errorf("the second build: %q", got)
	}
}
