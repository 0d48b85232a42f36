//go:build amd64 || arm64

package process

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// datedFiles lists the files that outlive the contained process, and whose timestamps may come from
// its virtual clock. It is a linked list, because neither a map nor append can be hidden from the
// race detector.
type datedFiles struct {
	start   time.Time // of the process, by its clock
	tempDir string    // its files are not listed
	newest  *datedFile
}

type datedFile struct {
	path   string // absolute
	isTree bool   // the files below path count too
	older  *datedFile
}

// addTarget lists the target of a system call that is about to rename or link a file, or to set its
// times. The target may then have a timestamp that the kernel has not chosen.
func (d *datedFiles) addTarget(c *call) {
	switch {
	case c.number == unix.SYS_RENAMEAT, c.number == unix.SYS_RENAMEAT2, c.number == unix.SYS_LINKAT:
		d.add(pathAt(c, 2), true)
	case c.number == unix.SYS_UTIMENSAT && c.args[1] != 0:
		d.add(pathAt(c, 0), false)
	}
}

// add lists a path, unless it was added recently.
//
//go:norace
func (d *datedFiles) add(path string, isTree bool) {
	const recent = 16
	if path = lastingPath(path); strings.HasPrefix(path, d.tempDir) {
		return
	}
	for f, i := d.newest, 0; f != nil && i < recent; f, i = f.older, i+1 {
		if f.path == path && f.isTree == isTree {
			return
		}
	}
	d.newest = &datedFile{path, isTree, d.newest}
}

// lastingPath returns a form of path that stays valid when a descriptor is closed or the working
// directory changes.
func lastingPath(path string) string {
	defer Leave()()
	if rest, ok := strings.CutPrefix(path, descriptorDir); ok {
		fd, below, _ := strings.Cut(rest, "/")
		if opened, err := os.Readlink(descriptorDir + fd); err == nil {
			return filepath.Join(opened, below)
		}
	}
	path, _ = filepath.Abs(path) // it fails if the working directory is gone, and the file with it
	return path
}

// RestoreFileTimes undoes SetFileTimes for the files outside TempDir, because tools such as make
// ignore an edit while a generated file has a timestamp in the future. Call it from outside the
// process, after the process has stopped.
//
//go:norace
func (c *Container) RestoreFileTimes() {
	d := &c.fileTimes.dated
	for f := d.newest; f != nil; f = f.older {
		if f.isTree {
			restoreTree(ownCopy(f.path), d.start)
		} else {
			restoreTime(ownCopy(f.path), d.start)
		}
	}
}

func restoreTree(root string, start time.Time) {
	_ = filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error {
		restoreTime(path, start)
		return nil
	})
}

// restoreTime sets a file's times to the machine's time of its last change, if they come from the
// clock of a process that began at start. It keeps any other time, because the test has chosen that
// time.
func restoreTime(path string, start time.Time) {
	const lifetime = time.Hour // well above the timeout of a test
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil {
		return // the test has removed the file
	}
	if age := time.Unix(stat.Mtim.Unix()).Sub(start); 0 <= age && age < lifetime {
		// The error is ignored, because only the owner of a file may set its times.
		_ = unix.UtimesNano(path, []unix.Timespec{stat.Ctim, stat.Ctim})
	}
}
