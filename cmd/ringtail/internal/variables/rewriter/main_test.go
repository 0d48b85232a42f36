package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These tests only compile. Rewritten packages run in internal/tests/overlay.

// compile compiles a package of one file through runTool. It returns the output, and the compiled package.
func compile(t *testing.T, text string, flags ...string) (output, archive string, err error) {
	testenv.Slow(t, "the compiler")
	dir := t.TempDir()
	path := func(name string) string { return filepath.Join(dir, name) }
	for name, text := range map[string]string{"p.go": text, "importcfg": ""} {
		if err := os.WriteFile(path(name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	args := append([]string{"go", "tool", "compile", "-o", path("p.a"), "-p", "p", marker + "1", "-importcfg", path("importcfg")}, flags...)
	c := exec.CommandContext(t.Context(), os.Args[0], append(args, path("p.go"))...)
	c.Env = append(os.Environ(), "RINGTAIL_TEST_REWRITER=1")
	out, err := c.CombinedOutput()
	compiled, _ := os.ReadFile(path("p.a"))
	return string(out), string(compiled), err
}

func TestMain(m *testing.M) {
	if os.Getenv("RINGTAIL_TEST_REWRITER") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestUnusualCodeIsRewritten(t *testing.T) {
	const text = "\ufeff" + `package p
var (
	array      [3]int
	size       = len(array)
	value, ok  = table[key]
	table      = map[int]int{key: 1}
	key        int
	shift      uint64 = 1 << size
	pair       = struct{ key int }{key: key}
	_          interface{} = (*int)(nil)
	_, second  = two()
	empty      struct{}
	any, new   int
	//line grammar.y:7
	function   = func() int { return key }
)
const length = len(array)
func two() (int, int) { return 1, 2 }
func init() { for key, value = range table {}; for key = range array {} }
func init() { defer function(); var key string; _ = key } // no line break follows`
	out, archive, err := compile(t, text, "-lang=go1.12")
	if err != nil || out != "" || !strings.Contains(archive, ownedMark) {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestErrorOfThePackageIsReportedAsUsual(t *testing.T) {
	out, _, err := compile(t, "package p\nvar v int\nfunc f() { v = missing }")
	if err == nil || !strings.HasSuffix(out, "p.go:3:16: undefined: missing\n") || strings.Count(out, "\n") != 1 {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestPackageStaysSharedIfRewritingFails(t *testing.T) {
	out, archive, err := compile(t, "package p\nvar v int\nfunc f(ringtailOwn int) { v = ringtailOwn }")
	if err != nil || !strings.Contains(out, "share the variables of this package") || !strings.Contains(archive, "rewriting it failed") {
		t.Errorf("%v\n%s", err, out)
	}
}

// A seed preempts goroutines by file and line.
func TestLinesAreKept(t *testing.T) {
	out, _, err := compile(t, "package p\nvar v *int\nvar w = func() {\nv = new(int)\n}\nfunc init() {\nv = new(int)\n}", "-m", "-l")
	for _, line := range []string{"4", "7"} {
		if !regexp.MustCompile(`p\.go:` + line + `:\d+: new\(int\) escapes`).MatchString(out) {
			t.Errorf("no allocation in line %s: %v\n%s", line, err, out)
		}
	}
	if strings.Count(out, "new(int) escapes") != len(regexp.MustCompile(`p\.go:[47]:\d+: new\(int\) escapes`).FindAllString(out, -1)) {
		t.Errorf("an allocation is in another line:\n%s", out)
	}
}
