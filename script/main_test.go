package script

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// eachScript calls f with the path of each script, relative to the folder scripts, and its text.
func eachScript(t testing.TB, f func(name string, src []byte)) {
	t.Helper()
	err := filepath.WalkDir(scripts, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".pkt") {
			return err
		}
		src, err := os.ReadFile(path)
		if err == nil {
			f(filepath.ToSlash(strings.TrimPrefix(path, filepath.FromSlash(scripts)+string(filepath.Separator))), src)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func detail(err error) string {
	if e := (*Error)(nil); errors.As(err, &e) {
		return e.Detail()
	}
	return err.Error()
}
