// Package volume is the file system behind sim.Disk. A [Volume] owns the files of one host, in memory, and
// tracks what has changed since the last sync, so that [Volume.Crash] can lose it as a power failure
// would. Open files, locking and injected errors are the caller's job.
//
//	v := volume.New(now)
//	file, err := v.Open("log", os.O_CREATE, 0o666, now)
//	_, err = v.Write(file, record, 0, now)
//	v.Crash(randomFor) // the record may be lost, and the name too
package volume

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"
)

// A Volume is a tree of files. Names are those of package io/fs. Errors are those that package os wraps in a
// PathError. An argument now is the modification time. A Volume and its inodes are not safe for concurrent use.
type Volume struct {
	root    *Inode
	journal [][]dirEntry // old entries of the latest changes since a Sync; a crash undoes each change as a whole
	size    int64
	used    int64 // the bytes of all files, or more: removed files may be counted
}

// New returns an empty volume of 1 GiB.
func New(now time.Time) *Volume {
	return &Volume{size: 1 << 30, root: &Inode{mode: fs.ModeDir | 0o777, entries: map[string]*Inode{}, modified: now}}
}

// SetSize sets how many bytes all files together can have.
func (v *Volume) SetSize(bytes int64) { v.size = bytes }

// Space returns the size of the volume and its unused part, in bytes.
func (v *Volume) Space() (size, free int64) { return v.size, max(0, v.size-v.root.bytes()) }

// A dirEntry is a name in a directory, and its file; nil: there is none.
type dirEntry struct {
	dir  *Inode // nil: this is the root
	name string
	node *Inode
}

var errName = fmt.Errorf("%w: names are relative to the root of the disk, with slashes, and without . and .. (fs.ValidPath)", fs.ErrInvalid)

// find returns the entry of a name. The directory must exist, the file need not.
func (v *Volume) find(name string) (dirEntry, error) {
	if !fs.ValidPath(name) {
		return dirEntry{}, errName
	}
	e := dirEntry{name: ".", node: v.root}
	if name == "." {
		return e, nil
	}
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case e.node == nil:
			return dirEntry{}, fs.ErrNotExist
		case e.node.entries == nil:
			return dirEntry{}, syscall.ENOTDIR
		}
		e = dirEntry{e.node, part, e.node.entries[part]}
	}
	return e, nil
}

// existing is find for a name that must exist.
func (v *Volume) existing(name string) (dirEntry, error) {
	e, err := v.find(name)
	if err == nil && e.node == nil {
		err = fs.ErrNotExist
	}
	return e, err
}

// change changes entries. A crash keeps all of these changes or none.
func (v *Volume) change(now time.Time, es ...dirEntry) {
	for i, e := range es {
		es[i].node = e.dir.entries[e.name]
		e.apply()
		e.dir.modified = now
	}
	if len(v.journal) == journalSize {
		v.journal = slices.Delete(v.journal, 0, 1)
	}
	v.journal = append(v.journal, es)
}

// journalSize is how many changes of names a crash can undo. Removed files stay in memory while a
// crash can undo their removal.
const journalSize = 100

func (e dirEntry) apply() {
	if e.node == nil {
		delete(e.dir.entries, e.name)
	} else {
		e.dir.entries[e.name] = e.node
	}
}

// make adds an empty file or directory.
func (v *Volume) make(e dirEntry, mode fs.FileMode, now time.Time) *Inode {
	n := &Inode{mode: mode, modified: now}
	if mode.IsDir() {
		n.entries = map[string]*Inode{}
	}
	v.change(now, dirEntry{e.dir, e.name, n})
	return n
}

// remove removes a file, or a directory with everything in it.
func (v *Volume) remove(e dirEntry, now time.Time) {
	for _, name := range slices.Sorted(maps.Keys(e.node.entries)) {
		v.remove(dirEntry{e.node, name, e.node.entries[name]}, now)
	}
	v.change(now, dirEntry{dir: e.dir, name: e.name})
}

// longest returns how long a file can become on this disk. If that seems to be less than end, it
// first counts the used bytes again.
func (v *Volume) longest(n *Inode, end int64) int64 {
	if n.Size()+v.size-v.used < end {
		v.used = v.root.bytes()
	}
	return n.Size() + max(0, v.size-v.used)
}

// Write writes as much as fits to a file, at an offset that is not negative. If that is not all, it returns ENOSPC.
func (v *Volume) Write(n *Inode, p []byte, at int64, now time.Time) (int, error) {
	var err error
	if fits := max(0, v.longest(n, at+int64(len(p)))-at); fits < int64(len(p)) {
		p, err = p[:fits], syscall.ENOSPC
	}
	if len(p) > 0 {
		v.used += max(0, at+int64(len(p)-len(n.data)))
		n.write(p, int(at))
		n.modified = now
	}
	return len(p), err
}

// Resize changes the length of a file.
func (v *Volume) Resize(n *Inode, size int64, now time.Time) error {
	switch {
	case size < 0:
		return fs.ErrInvalid
	case size > n.Size() && size > v.longest(n, size):
		return syscall.ENOSPC
	}
	v.used += max(0, size-n.Size())
	n.resize(int(size))
	n.modified = now
	return nil
}

// Sync protects a file's data and all names from a crash.
func (v *Volume) Sync(n *Inode) {
	n.sync()
	v.journal = nil
}

// SyncAll protects all files and names from a crash.
func (v *Volume) SyncAll() {
	v.root.walk(".", func(_ string, n *Inode) { n.sync() })
	v.journal = nil
}

// Crash changes the files as a power failure could. randomFor returns the random source for a file's name,
// and for the journal if the name is empty. So the result does not depend on the order of writes to different files.
func (v *Volume) Crash(randomFor func(name string) *rand.Rand) {
	kept := randomFor("").IntN(len(v.journal) + 1)
	for _, es := range slices.Backward(v.journal[kept:]) {
		for _, was := range slices.Backward(es) {
			was.apply()
		}
	}
	v.journal = nil
	v.root.walk(".", func(name string, n *Inode) {
		if !n.isSynced() {
			n.crash(randomFor(name))
		}
	})
	v.used = v.root.bytes() // removed files may be back
}
