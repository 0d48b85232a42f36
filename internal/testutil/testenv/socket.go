package testenv

import (
	"os"
	"path/filepath"
	"testing"
)

// SocketPath returns a path for a Unix socket, in a directory that is removed when the test ends.
// Such a path has at most 103 bytes on macOS, and t.TempDir would add the test's name.
func SocketPath(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "s")
}
