package runner

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOnlyAnAbandonedTempDirIsReclaimed(t *testing.T) {
	prefix := filepath.Join(t.TempDir(), "sim")
	must(os.MkdirAll(prefix+"01/left", 0o700))
	for _, want := range []string{prefix + "01", prefix + "02"} {
		dir, err := MakeTempDir(prefix)
		must(err)
		defer dir.Remove()
		if entries, err := os.ReadDir(dir.Path); dir.Path != want || len(entries) > 0 || err != nil {
			t.Errorf("got %s with %v (%v), want an empty %s", dir.Path, entries, err, want)
		}
	}
}

func TestTempDirOfAChildIsRemoved(t *testing.T) {
	const variable = "RINGTAIL_TEST_PREFIX"
	if inSearch {
		_, err := MakeTempDir(os.Getenv(variable))
		panic(err)
	}
	parent := t.TempDir()
	t.Setenv(variable, filepath.Join(parent, "sim"))
	output := runChild(t.Context(), t, 1, searchVariable, time.Minute).output
	if left, _ := os.ReadDir(parent); len(left) > 0 || !strings.Contains(output, "nil argument") || strings.Contains(output, parent) {
		t.Errorf("the child has left %v, and has printed:\n%s", left, output)
	}
}
