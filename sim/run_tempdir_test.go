package sim

import (
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// The directory has another name if an earlier process has left its own behind, and on another machine.
func TestLossesDoNotDependOnTheNameOfATempDir(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the overlay replaces TempDir only on Linux")
	}
	faultID := regexp.MustCompile(`fault "[^"]*"`)
	losses := func(parent string) (ids []string) {
		t.Setenv("TMPDIR", parent)
		for seed := range uint64(10) {
			Run(t, seed, func(w *World) {
				h := w.Host("a")
				dir := strings.TrimPrefix(w.tempDir(w.T), "/")
				f := must1(h.Disk().Create(dir + "/wal"))
				must(f.Sync())
				must1(f.Write(make([]byte, 1<<16)))
				h.Crash()
				var list strings.Builder
				must(w.WriteDecisions(&list))
				ids = append(ids, faultID.FindAllString(list.String(), -1)...)
			})
		}
		return ids
	}
	one, other := t.TempDir(), t.TempDir()
	first, second := losses(one), losses(other)
	if !strings.Contains(strings.Join(first, " "), "wal") || !slices.Equal(first, second) {
		t.Errorf("the losses must be the same, and not empty:\n%q\n%q", first, second)
	}
}
