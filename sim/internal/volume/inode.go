package volume

import (
	"bytes"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"syscall"
	"time"
)

// An Inode is a file or a directory. It stays usable after its name is removed.
type Inode struct {
	mode     fs.FileMode
	modified time.Time
	entries  map[string]*Inode // of a directory; nil: a file
	contents
}

// Size returns the length of a file in bytes.
func (n *Inode) Size() int64 { return int64(len(n.data)) }

// IsDir reports whether n is a directory.
func (n *Inode) IsDir() bool { return n.mode.IsDir() }

// Read copies a file's data from an offset that is not negative, and returns the number of bytes.
func (n *Inode) Read(p []byte, at int64) int { return copy(p, n.data[min(at, n.Size()):]) }

// List returns the entries of a directory, sorted by name.
func (n *Inode) List() ([]fs.DirEntry, error) {
	if !n.mode.IsDir() {
		return nil, syscall.ENOTDIR
	}
	list := make([]fs.DirEntry, 0, len(n.entries))
	for _, name := range slices.Sorted(maps.Keys(n.entries)) {
		list = append(list, fs.FileInfoToDirEntry(n.entries[name].Info(name)))
	}
	return list, nil
}

// bytes returns the length of a file, or of all files in a directory.
func (n *Inode) bytes() int64 {
	sum := n.Size()
	for _, e := range n.entries {
		sum += e.bytes()
	}
	return sum
}

// walk calls f for each file in a directory, in any order.
func (n *Inode) walk(name string, f func(name string, n *Inode)) {
	if n.entries == nil {
		f(name, n)
	}
	for base, e := range n.entries {
		e.walk(path.Join(name, base), f)
	}
}

// A fileInfo is the result of Info.
type fileInfo struct {
	name     string
	size     int64
	mode     fs.FileMode
	modified time.Time
	node     *Inode
}

// InodeOf returns the inode that a result of [Inode.Info] describes.
func InodeOf(info fs.FileInfo) *Inode { return info.(fileInfo).node }

// Info describes n under the last element of a name.
func (n *Inode) Info(name string) fs.FileInfo {
	return fileInfo{path.Base(name), n.Size(), n.mode, n.modified, n}
}

func (i fileInfo) Name() string       { return i.name }
func (i fileInfo) Size() int64        { return i.size }
func (i fileInfo) Mode() fs.FileMode  { return i.mode }
func (i fileInfo) ModTime() time.Time { return i.modified }
func (i fileInfo) IsDir() bool        { return i.mode.IsDir() }
func (i fileInfo) Sys() any           { return nil }
func (i fileInfo) String() string     { return fs.FormatFileInfo(i) }

// sectorSize is the unit in bytes that a disk writes as a whole or not at all.
const sectorSize = 512

// contents are the bytes of a file, with the changes since the last Sync, which a crash can undo. A
// Sync costs as much as was changed since the one before.
type contents struct {
	data []byte

	synced         int            // the length at the last Sync
	minLen, maxLen int            // the least and the greatest length since then
	old            map[int][]byte // sectors that were changed since then, with their data before; those behind synced may be missing
	skipped        map[int]bool   // sectors of old whose Sync failed and that were not written again: later Syncs skip them
}

// save saves the sectors of a range before they are changed.
func (c *contents) save(from, to int) {
	if from < to && c.old == nil {
		c.old = map[int][]byte{}
	}
	for s := from / sectorSize; s*sectorSize < to; s++ {
		delete(c.skipped, s)
		if _, changed := c.old[s]; !changed && s*sectorSize < c.synced {
			c.old[s] = bytes.Clone(c.data[s*sectorSize : min((s+1)*sectorSize, c.synced)])
		}
	}
}

// resize changes the length. New bytes are zero.
func (c *contents) resize(n int) {
	if n < len(c.data) {
		c.save(n, len(c.data))
		c.data = c.data[:n]
	} else {
		c.data = append(c.data, make([]byte, n-len(c.data))...)
	}
	c.minLen, c.maxLen = min(c.minLen, n), max(c.maxLen, n)
}

// write writes p at an offset, and extends the file if necessary.
func (c *contents) write(p []byte, at int) {
	end := at + len(p)
	if end > len(c.data) {
		c.resize(end)
	}
	c.save(at, end)
	copy(c.data[at:], p)
}

// sync makes the data safe from a crash, except for sectors that an earlier Sync failed to write.
func (c *contents) sync() {
	maps.DeleteFunc(c.old, func(s int, _ []byte) bool { return !c.skipped[s] })
	c.synced, c.minLen, c.maxLen = len(c.data), len(c.data), len(c.data)
}

// isSynced reports whether a crash would keep everything.
func (c *contents) isSynced() bool {
	return len(c.old) == 0 && c.minLen == c.maxLen && c.synced == c.maxLen
}

// FailSync records that a Sync has failed. As on Linux, the sectors then count as written although
// they are not.
func (c *contents) FailSync() {
	if c.old == nil {
		c.old = map[int][]byte{}
	}
	for s := (c.synced + sectorSize - 1) / sectorSize; s*sectorSize < len(c.data); s++ {
		if _, changed := c.old[s]; !changed {
			c.old[s] = nil
		}
	}
	c.skipped = map[int]bool{}
	for s := range c.old {
		c.skipped[s] = true
	}
}

// crash changes the data as a power failure could.
func (c *contents) crash(rnd *rand.Rand) {
	lengths := []int{c.synced, len(c.data), c.minLen, c.minLen + rnd.IntN(c.maxLen-c.minLen+1)}
	length := lengths[rnd.IntN(len(lengths))]
	kept := rnd.Float64() // drawn first, so that it also happens with many sectors that all or none are kept
	end := len(c.data)
	c.data = append(c.data, make([]byte, c.maxLen-len(c.data))...)
	for s := 0; s*sectorSize < len(c.data); s++ {
		old, changed := c.old[s]
		if !changed && s*sectorSize < c.synced || s*sectorSize < end && rnd.Float64() < kept {
			continue
		}
		sector := c.data[s*sectorSize : min((s+1)*sectorSize, len(c.data))]
		clear(sector[copy(sector, old):])
	}
	*c = contents{data: c.data[:length]}
	c.sync()
}
