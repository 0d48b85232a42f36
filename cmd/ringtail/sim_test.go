package main

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These tests compile nothing: with -n, go test prints its commands. Worlds with the overlay are
// tested in internal/tests/overlay.
func TestSimTest(t *testing.T) {
	testenv.FullOnly(t, "the go command")
	if testenv.RunInChild(t) {
		return
	}
	if runtime.GOOS != "linux" {
		t.Skip("only on Linux does a variable move the cache directory and nothing else")
	}
	env, err := readGoEnv(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":    "module m\ngo 1.26",
		"m.go":      "package m\nimport _ \"runtime\"",
		"other.txt": "package m\nimport _ \"runtime\"",
		"own.json":  `{"Replace": {"m.go": "other.txt"}}`,
		"bad.json":  "{",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	downloaded := filepath.Join(t.TempDir(), "toolchain")
	if err := os.Symlink(env.GOROOT, downloaded); err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("GOCACHE", t.TempDir()) // -n prints nothing about a package that is in the build cache
	const patched, own = "-select.go", "other.txt"
	for _, test := range []struct {
		name, args string
		env        []string
		code       int
		want       []string
	}{
		{"plain", "-n", nil, 0, []string{patched, "/ringtail/overlay/"}},
		{"own overlay", "-n -overlay own.json .", nil, 0, []string{patched, own}},
		{"GOFLAGS", "-n", []string{"GOFLAGS", "-tags=x '--overlay=own.json'"}, 0, []string{patched, own}},
		{"flag before GOFLAGS", "-n -overlay=own.json", []string{"GOFLAGS", "-overlay=bad.json"}, 0, []string{patched, own}},
		{"flag of the test", "-n . -args -overlay=bad.json", nil, 0, []string{patched}},
		{"downloaded toolchain", "-n", []string{"GOROOT", downloaded, "GOMODCACHE", filepath.Dir(downloaded)}, 0, []string{patched}},
		{"help", ". --help", nil, 0, []string{"Usage:\n  ringtail sim test"}},
		{"bad overlay", "-overlay=bad.json", nil, 2, []string{"bad.json: unexpected end"}},
		{"failure of go", "./missing", nil, 1, []string{"setup failed"}},
		{"usage of go", "-count=x", nil, 2, []string{"go help test"}},
		{"all on macOS", "-sim.all", []string{"GOOS", "darwin"}, 2, []string{"Linux container"}},
		{"no go", "", []string{"PATH", ""}, 2, []string{"install Go"}},
		{"no cache", "", []string{"XDG_CACHE_HOME", filepath.Join(dir, "m.go"), "GOCACHE", dir}, 2, []string{"not a directory"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			for i := 0; i < len(test.env); i += 2 {
				t.Setenv(test.env[i], test.env[i+1])
			}
			r := runWith(t.Context(), "", nil, append([]string{"sim", "test", "-C", dir}, strings.Fields(test.args)...)...)
			for _, want := range test.want {
				if r.code != test.code || !strings.Contains(r.out+r.err, want) {
					t.Errorf("exit code %d, want %d and %q:\n%.500s\n%.500s", r.code, test.code, want, r.out, r.err)
				}
			}
		})
	}
}

func TestCommandName(t *testing.T) {
	testenv.Slow(t, "the go command")
	t.Setenv("GOWORK", "off")
	withTool, plain := t.TempDir(), t.TempDir()
	for dir, tools := range map[string]string{withTool: "tool " + ringtailModule + "/cmd/ringtail", plain: ""} {
		if err := os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module "+ringtailModule+"\ngo 1.26\n"+tools), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	cached := filepath.Join("cache", "ab", strings.Repeat("ab", 32)+"-d", "ringtail")
	for _, test := range []struct{ program, dir, want string }{
		{cached, withTool, "go tool ringtail"},
		{filepath.Join("go-build1", "b001", "exe", "ringtail"), withTool, "go tool ringtail"},
		{cached, plain, "ringtail"},
		{filepath.Join("go", "bin", "ringtail"), withTool, "ringtail"},
	} {
		if got := commandName(t.Context(), test.program, test.dir); got != test.want {
			t.Errorf("%s in %s: got %q, want %q", test.program, test.dir, got, test.want)
		}
	}
}
