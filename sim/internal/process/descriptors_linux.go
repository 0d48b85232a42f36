//go:build amd64 || arm64

package process

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"

	"golang.org/x/sys/unix"
)

// onFile executes a system call whose first argument is the descriptor of f.
func (t *fileTable) onFile(c *call, f *openFile) (int, error) {
	switch c.number {
	case unix.SYS_CLOSE:
		t.remove(c.args[0])
		return 0, f.Close()
	case unix.SYS_READ:
		b := make([]byte, c.args[2])
		n, err := f.Read(b)
		return c.store(1, b[:n]), err
	case unix.SYS_PREAD64:
		b := make([]byte, c.args[2])
		n, err := f.ReadAt(b, int64(c.args[3]))
		return c.store(1, b[:n]), err
	case unix.SYS_WRITE:
		b := c.load(1, c.args[2])
		n, err := f.Write(b)
		end, _ := f.Seek(0, io.SeekCurrent)
		return t.written(f, b[:n], end-int64(n), err)
	case unix.SYS_PWRITE64:
		b, at := c.load(1, c.args[2]), int64(c.args[3])
		n, err := f.WriteAt(b, at)
		return t.written(f, b[:n], at, err)
	case unix.SYS_LSEEK:
		at, err := f.Seek(int64(c.args[1]), int(c.args[2]))
		return int(at), err
	case unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		return 0, f.Sync()
	case unix.SYS_FTRUNCATE:
		return 0, t.truncate(f, int64(c.args[1]))
	case unix.SYS_FALLOCATE:
		return 0, allocate(f, c.args[1], int64(c.args[2]+c.args[3]))
	case unix.SYS_FSTAT:
		info, err := f.Stat()
		if err == nil {
			storeValue(c, 1, t.stat(info))
		}
		return 0, err
	case unix.SYS_FSTATFS:
		storeValue(c, 1, t.statfs())
		return 0, nil
	case unix.SYS_GETDENTS64:
		if c.args[2] < maxDirent {
			return 0, unix.EINVAL
		}
		entries, err := f.ReadDir(int(c.args[2] / maxDirent))
		return c.store(1, dirents(entries)), err
	case unix.SYS_FCNTL:
		return 0, fcntl(c)
	case unix.SYS_FLOCK, unix.SYS_FCHMOD, unix.SYS_FCHOWN, unix.SYS_FADVISE64, unix.SYS_SYNC_FILE_RANGE:
		return 0, nil
	}
	return 0, unix.EOPNOTSUPP
}

// written returns the result of a write that has stored b at an offset. As on Linux, a write to a disk that fills up
// succeeds with a part of its bytes, and the next write fails.
func (t *fileTable) written(f *openFile, b []byte, at int64, err error) (int, error) {
	if len(b) == 0 {
		return 0, err
	}
	t.eachMapping(f.Peek(), func(m mapping) { m.write(b, at) })
	if errors.Is(err, unix.ENOSPC) {
		err = nil
	}
	return len(b), err
}

func (t *fileTable) truncate(f *openFile, size int64) error {
	before := f.Peek()
	if err := f.Truncate(size); err != nil {
		return err
	}
	t.truncated(before, size)
	return nil
}

// allocate is fallocate for a range that ends at an offset.
func allocate(f *openFile, mode uintptr, end int64) error {
	switch {
	case mode&^unix.FALLOC_FL_KEEP_SIZE != 0:
		return unix.EOPNOTSUPP
	case mode == 0 && end > f.Peek().Size():
		return f.Truncate(end)
	}
	return nil
}

// fcntl grants every lock: a host runs one program, and a crash would release its locks.
func fcntl(c *call) error {
	switch c.args[1] {
	case unix.F_GETLK, unix.F_OFD_GETLK:
		storeValue(c, 2, unix.Flock_t{Type: unix.F_UNLCK})
	case unix.F_DUPFD, unix.F_DUPFD_CLOEXEC:
		return unix.EOPNOTSUPP
	}
	return nil
}

// Sizes of a struct linux_dirent64 in bytes: without its name, and with the longest one.
const (
	direntHeader = 19
	maxDirent    = 280
)

// dirents encodes the entries of a directory for getdents64.
func dirents(entries []fs.DirEntry) (b []byte) {
	for _, e := range entries {
		name := e.Name()[:min(len(e.Name()), unix.NAME_MAX)]
		record := make([]byte, (direntHeader+len(name)+1+7)&^7)
		binary.NativeEndian.PutUint64(record, 1) // readers skip an entry whose inode number is 0
		binary.NativeEndian.PutUint16(record[16:], uint16(len(record)))
		if record[18] = unix.DT_REG; e.IsDir() {
			record[18] = unix.DT_DIR
		}
		copy(record[direntHeader:], name)
		b = append(b, record...)
	}
	return b
}
