package sim

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"unicode"

	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// This file makes World.T.TempDir return a directory that exists on the machine and on the disk of every host.

// runningWorld is the world of Test that runs, or nil.
var runningWorld atomic.Pointer[World]

func init() {
	if testingHooks != nil {
		testingHooks.RingtailTempDir(func(t testing.TB) string { return runningWorld.Load().tempDir(t) })
	}
}

// tempDir replaces TempDir outside of a process. The name is not random, because a program may send it over the network.
func (w *World) tempDir(t testing.TB) string {
	t.Helper()
	const maxName = 64 // as in package testing
	name := strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) {
			return '_'
		}
		return r
	}, t.Name())
	dir, err := runner.MakeTempDir(filepath.Join(os.TempDir(), fmt.Sprintf("%.*s-seed-%d-", maxName, name, w.seed)))
	if err != nil {
		t.Fatalf("TempDir: %v", err)
	}
	t.Cleanup(func() {
		if err := dir.Remove(); err != nil {
			t.Errorf("TempDir: %v", err)
		}
	})
	w.test.tempDirs.Store(strings.TrimPrefix(dir.Path, "/"), w.test.lastTempDir.Add(1))
	return dir.Path
}

// stableName returns what stands for the name of a file in decisions and for random numbers. The name of a
// directory of TempDir depends on TMPDIR and on what other processes have left there, so it is replaced by a number.
func (w *World) stableName(name string) string {
	for dir, number := range w.test.tempDirs.Range {
		if rest, ok := strings.CutPrefix(name, dir.(string)+"/"); ok {
			return fmt.Sprintf("TempDir%d/%s", number, rest)
		}
	}
	return name
}

// provideTempDir creates the directory of World.T.TempDir that contains a name, at its first use since the last crash.
// So the disks that do not use it stay as they are. The storage is locked.
func (s *storage) provideTempDir(name string) {
	for key := range s.host.w.test.tempDirs.Range {
		dir := key.(string)
		use := tempDirUse{dir, s.crashes}
		if !strings.HasPrefix(name+"/", dir+"/") || s.tempDirs[use] {
			continue
		}
		if s.tempDirs == nil {
			s.tempDirs = map[tempDirUse]bool{}
		}
		s.tempDirs[use] = true
		_ = s.files.MkdirAll(dir, 0o777, s.host.Now()) // if the program has put a file there, its call fails
	}
}

// A tempDirUse is a directory of World.T.TempDir on a disk that has crashed so many times.
type tempDirUse struct {
	dir     string
	crashes int
}
