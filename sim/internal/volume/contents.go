package volume

import (
	"bytes"
	"cmp"
	"maps"
	"time"
)

// sectorSize is the unit in bytes that a disk writes as a whole or not at all.
const sectorSize = 512

// contents are the bytes of a file, with the changes since the last sync, which a crash can undo. A
// sync costs as much as was changed since the sync before. Writeback needs no timer: whoever uses a
// change first checks its age.
type contents struct {
	data []byte

	synced         int // the length at the last sync
	minLen, maxLen int // the least and the greatest length since then

	stored  int      // the length on the disk
	resizes []resize // the later lengths, ascending; the first is below stored after a truncation

	// old has the data on the disk of each sector that was changed since the last sync. A missing
	// sector beyond synced has zeros on the disk.
	old map[int][]byte

	// skipped has the sectors of old whose sync has failed, and that were not written again.
	// Later syncs and writeback skip them. Each has the description of that sync.
	skipped map[int]string

	// dirtySince has the time at which each sector began to wait for writeback, or the zero time.
	dirtySince []time.Time
}

// A resize is a change of a file's length.
type resize struct {
	stamp
	length  int
	byWrite bool // the file grows sector by sector, as the data is written back
}

// sector returns the part of sector s that is in the file.
func (c *contents) sector(s int) []byte {
	return c.data[min(s*sectorSize, len(c.data)):min((s+1)*sectorSize, len(c.data))]
}

// sectors returns how many sectors a length needs.
func sectors(length int) int { return (length + sectorSize - 1) / sectorSize }

// isWrittenBack reports whether writeback has stored sector s by now.
func (c *contents) isWrittenBack(s int, now time.Time) bool {
	return s < len(c.dirtySince) && !c.dirtySince[s].IsZero() && isWrittenBack(c.dirtySince[s], now)
}

// markClean records that sector s does not wait for writeback.
func (c *contents) markClean(s int) {
	if s < len(c.dirtySince) {
		c.dirtySince[s] = time.Time{}
	}
}

// writeBackSector stores sector s on the disk if it has been dirty for long enough.
func (c *contents) writeBackSector(s int, now time.Time) {
	if c.isWrittenBack(s, now) {
		c.old[s] = bytes.Clone(c.sector(s))
		c.markClean(s)
	}
}

// writeBackLength stores the lengths that are old enough, or that the journal has committed. The
// length of an append enters the journal only with its data, so a commit does not store it.
func (c *contents) writeBackLength(committed uint64, now time.Time) {
	for len(c.resizes) > 0 {
		first := c.resizes[0]
		isCommitted := !first.byWrite && first.number <= committed
		if !isCommitted && !isWrittenBack(first.time, now) {
			return
		}
		c.storeFirstResize()
	}
}

// isTruncated reports whether the file has a truncation that a crash can undo.
func (c *contents) isTruncated() bool { return len(c.resizes) > 0 && c.resizes[0].length < c.stored }

// storeFirstResize stores the oldest of the lengths that are not on the disk yet.
func (c *contents) storeFirstResize() {
	length := c.resizes[0].length
	if c.isTruncated() {
		c.free(length)
	}
	c.stored = length
	c.resizes = c.resizes[1:]
}

// free forgets the data on the disk from an offset on. Freed blocks never return to a file.
func (c *contents) free(from int) {
	for s := from / sectorSize; s < sectors(c.maxLen); s++ {
		if old, changed := c.old[s]; changed {
			c.old[s] = old[:min(len(old), max(0, from-s*sectorSize))]
		}
	}
}

// save saves the sectors of a range that is not empty, before they are changed.
func (c *contents) save(from, to int, now time.Time) {
	if c.old == nil {
		c.old = map[int][]byte{}
	}
	if more := sectors(to) - len(c.dirtySince); more > 0 {
		c.dirtySince = append(c.dirtySince, make([]time.Time, more)...)
	}
	for s := from / sectorSize; s < sectors(to); s++ {
		c.writeBackSector(s, now)
		delete(c.skipped, s)
		if _, changed := c.old[s]; !changed && s*sectorSize < c.synced {
			c.old[s] = bytes.Clone(c.data[s*sectorSize : min((s+1)*sectorSize, c.synced)])
		}
		if c.dirtySince[s].IsZero() {
			c.dirtySince[s] = now
		}
	}
}

// grow extends the file with zeros.
func (c *contents) grow(r resize) {
	c.data = append(c.data, make([]byte, r.length-len(c.data))...)
	c.maxLen = max(c.maxLen, r.length)
	c.resizes = append(c.resizes, r)
}

// shrink cuts off the end of the file. As on Linux, dirty data in that part is never written.
func (c *contents) shrink(r resize) {
	now := r.time
	c.save(r.length, len(c.data), now)
	for s := sectors(r.length); s < sectors(len(c.data)); s++ {
		c.dirtySince[s] = now
	}
	c.free(max(r.length, c.stored))
	c.data = c.data[:r.length]
	c.minLen = min(c.minLen, r.length)

	// Repeated truncations merge into the first, so that they do not postpone the writeback.
	if c.isTruncated() && r.length <= c.resizes[0].length {
		r.stamp = c.resizes[0].stamp
	}
	for len(c.resizes) > 0 && c.resizes[len(c.resizes)-1].length >= r.length {
		c.resizes = c.resizes[:len(c.resizes)-1]
	}
	c.resizes = append(c.resizes, r)
}

// write writes p, which is not empty and fits into the file, at an offset.
func (c *contents) write(p []byte, at int, now time.Time) {
	c.save(at, at+len(p), now)
	copy(c.data[at:], p)
}

// sync makes the data safe from a crash, except for sectors that an earlier sync failed to write.
func (c *contents) sync() {
	for len(c.resizes) > 0 {
		c.storeFirstResize()
	}
	maps.DeleteFunc(c.old, func(s int, _ []byte) bool {
		c.markClean(s)
		return c.skipped[s] == ""
	})
	clear(c.dirtySince[min(sectors(c.synced), len(c.dirtySince)):])
	c.synced = len(c.data)
	c.minLen = len(c.data)
	c.maxLen = len(c.data)
}

// isSynced reports whether a crash would keep everything.
func (c *contents) isSynced() bool {
	return len(c.old) == 0 && c.minLen == c.maxLen && c.synced == c.maxLen
}

// failSync records that a sync has failed. As on Linux, the sectors then count as written although
// they are not.
func (c *contents) failSync(now time.Time, description string) {
	if c.old == nil {
		c.old = map[int][]byte{}
	}
	for s := sectors(c.synced); s < sectors(len(c.data)); s++ {
		if _, changed := c.old[s]; !changed {
			c.old[s] = nil
		}
	}
	earlier := c.skipped
	c.skipped = map[int]string{}
	for s := range c.old {
		c.writeBackSector(s, now)
		c.markClean(s)
		c.skipped[s] = cmp.Or(earlier[s], description)
	}
}
