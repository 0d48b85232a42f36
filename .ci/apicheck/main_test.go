package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
)

// version writes a version of a module, and returns its directory.
func version(t *testing.T, files map[string]string) string {
	tree := fstest.MapFS{"go.mod": {Data: []byte("module example.com/m\ngo 1.26\n")}}
	for name, declarations := range files {
		tree[name] = &fstest.MapFile{Data: []byte("package p\n" + declarations)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}

// Each platform has the breaks of its own files. Additions, internal packages and accepted changes are no breaks.
func TestBreakingChanges(t *testing.T) {
	oldDir := version(t, map[string]string{
		"p.go":          "func Accepted() {}",
		"p_linux.go":    "const Linux = 1",
		"p_arm64.go":    "type Arm struct{ Field int }",
		"p_windows.go":  "func Windows(int) {}",
		"internal/p.go": "func Internal() {}",
	})
	newDir := version(t, map[string]string{
		"p.go":          "func Added() {}",
		"p_linux.go":    "const Linux = 2",
		"p_arm64.go":    "type Arm struct{}",
		"p_windows.go":  "func Windows(uint) {}",
		"internal/p.go": "",
	})
	accepted := filepath.Join(t.TempDir(), "accepted.txt")
	if err := os.WriteFile(accepted, []byte("# The reason.\n- Accepted: removed\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	loader := newLoader()
	for platform, want := range map[string][]string{
		"linux/amd64":   {"- Linux: value changed from 1 to 2"},
		"darwin/arm64":  {"- Arm.Field: removed"},
		"windows/amd64": {"- Windows: changed from func(int) to func(uint)"},
		"freebsd/amd64": nil,
	} {
		old, err := loader.load(oldDir, platform)
		if err != nil {
			t.Fatal(err)
		}
		current, err := loader.load(newDir, platform)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := breakingChanges(old, current, accepted); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v, want %q", platform, got, err, want)
		}
	}
}
