package sim

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"sync"

	"github.com/ringtail-net/ringtail/sim/internal/volume"
)

// A Disk is the disk of a host. It is in memory, and survives crashes. [Process].Disk belongs to
// one run of the host's program, and fails after the crash. [Host.Disk] belongs to the test.
//
// A crash keeps everything that was synced. Later changes are kept or lost as the seed decides:
//
//   - Data that was written to a file since its last Sync is kept or lost in sectors of 512 bytes. The
//     length of the file is between the least and the greatest that it had since then. So the end can be
//     torn or zeros, as on ext4 and XFS.
//   - Names are journaled. A Sync of any file or directory makes all earlier changes of names
//     permanent: files that were created, renamed or removed. Of later changes a crash keeps the first
//     ones, up to any point. So a file that was written and renamed without a Sync may be empty under
//     its new name.
//
// The methods are those of package os. Names are those of [io/fs]: relative to the root, with
// slashes. Errors are of type [*fs.PathError]. With errors.Is they are [fs.ErrNotExist],
// [syscall.ENOSPC] on a full disk, or [fs.ErrClosed] after a crash.
//
// Calls take no virtual time and never wait, so a program may hold a mutex. Several goroutines may
// use a disk. The trap: if several of them create, rename or remove files at the same moment, the
// scheduler decides about the order, and so about what a crash keeps.
type Disk struct {
	*storage
	run int // number of crashes before this run of the program; -1: the disk of the test
}

// storage is what all Disks of a host share. It survives crashes.
type storage struct {
	host *Host

	mu      sync.Mutex // a leaf lock
	files   *volume.Volume
	crashes int
	fault   func(op, name string) error
}

// nextRun returns the disk for a run of the program.
func (s *storage) nextRun() *Disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &Disk{s, s.crashes}
}

// crash changes the files as a power failure could, and ends the disk of the program's run.
func (s *storage) crash() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashes++
	label := fmt.Sprintf("disk of %s after crash %d: ", s.host.name, s.crashes)
	s.files.Crash(func(name string) *rand.Rand { return s.host.w.Rand(label + name) })
}

var (
	_ fs.ReadFileFS = (*Disk)(nil)
	_ fs.ReadDirFS  = (*Disk)(nil)
	_ fs.StatFS     = (*Disk)(nil)
)

// Disk returns the host's disk for the test: to prepare it, to read it after a crash, and to break
// it. A crash can also lose data that the test has written, until [Disk.Sync]. The end of the test
// is a crash.
func (h *Host) Disk() *Disk { return &Disk{h.storage, -1} }

// SetSize sets the size of the disk: how many bytes all files together can have. It is 1 GiB by
// default, and with 0 the disk is full. A write that does not fit writes as much as fits, and fails
// with [syscall.ENOSPC]. Holes in files count.
func (d *Disk) SetSize(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files.SetSize(bytes)
}

// SetFault makes calls of the program fail. Before each call f gets the operation and the name, and
// returns an error such as [syscall.EIO], or nil. A call that fails does nothing; for Sync see
// [File.Sync]. The operations are open, read, write, sync, truncate, stat, readdir, mkdir, rename
// and remove. Close, Seek and the calls of the test never fail by f. With a nil f no call does.
//
// If f returns [ErrCrash], the host crashes at that call. Other crashes, such as one by [World.At],
// come when all goroutines wait. So they come between a write and its Sync only if the program waits
// there.
//
// f is called by the goroutines of the program. They may hold a mutex, so f must not wait. It may
// use the disk of the test, and [World.At].
func (d *Disk) SetFault(f func(op, name string) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = f
}

// ErrCrash, returned by the function of [Disk.SetFault], crashes the host. That call and all later
// ones of this run fail with [fs.ErrClosed].
//
// Some programs panic if their disk fails, such as hashicorp/raft. To avoid that, let the functions
// that they call on the disk end their goroutine by [runtime.Goexit] if the error is fs.ErrClosed.
var ErrCrash = errors.New("sim: the host crashes at this call")

var errCrashed = fmt.Errorf("%w: the host has crashed since then", fs.ErrClosed)

// checkFault returns the error that the function of SetFault chooses for a call.
func (d *Disk) checkFault(op, name string) error {
	d.mu.Lock()
	f := d.fault
	over := d.isOver()
	d.mu.Unlock()
	if f == nil || over || d.run < 0 {
		return nil
	}
	err := f(op, name)
	if errors.Is(err, ErrCrash) {
		d.crash()
		go d.host.Crash() // not waited for: the caller may hold a mutex, which would stop time
		return errCrashed
	}
	if err != nil {
		d.host.w.postAction(fmt.Sprintf("fail %s of %s on %s: %v", op, name, d.host.name, err))
	}
	return err
}

// hasCrashed reports whether the host has crashed since the disk was made.
func (d *Disk) hasCrashed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.isOver()
}

// isOver is hasCrashed with the storage locked.
func (d *Disk) isOver() bool { return d.run >= 0 && d.run != d.crashes }

// call executes a call, unless the function of SetFault makes it fail.
func (d *Disk) call(op, name string, do func() error) error {
	if err := d.checkFault(op, name); err != nil {
		return &fs.PathError{Op: op, Path: name, Err: err}
	}
	return d.execute(op, name, do)
}

// callOn is call for an operation on a file or directory that exists. flag is the access mode, such as os.O_RDONLY.
func (d *Disk) callOn(op, name string, flag int, do func(*volume.Inode) error) error {
	return d.call(op, name, func() error {
		node, err := d.files.Open(name, flag, 0, d.host.Now())
		if err != nil {
			return err
		}
		return do(node)
	})
}

// execute calls do with the storage locked, unless the host has crashed.
func (d *Disk) execute(op, name string, do func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := errCrashed
	if !d.isOver() {
		err = do()
	}
	if err == nil || err == io.EOF {
		return err
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// Open opens a file or a directory to read it, and returns a [*File].
func (d *Disk) Open(name string) (fs.File, error) {
	f, err := d.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Create opens a file to read and write it. It creates the file, or empties it.
func (d *Disk) Create(name string) (*File, error) {
	return d.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o666)
}

// OpenFile is [os.OpenFile]. With os.O_SYNC every write is synced. The permissions are kept, and
// not checked.
func (d *Disk) OpenFile(name string, flag int, perm fs.FileMode) (*File, error) {
	f := &File{disk: d, name: name, flag: flag}
	err := d.call("open", name, func() (err error) {
		f.node, err = d.files.Open(name, flag, perm, d.host.Now())
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// ReadFile returns the contents of a file.
func (d *Disk) ReadFile(name string) ([]byte, error) {
	f, err := d.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// WriteFile creates a file or empties it, and writes data. It does not sync.
func (d *Disk) WriteFile(name string, data []byte, perm fs.FileMode) error {
	f, err := d.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.Write(data)
	return err
}

// Truncate changes the length of a file.
func (d *Disk) Truncate(name string, size int64) error {
	return d.callOn("truncate", name, os.O_WRONLY, func(node *volume.Inode) error { return d.files.Resize(node, size, d.host.Now()) })
}

// Remove removes a file or an empty directory.
func (d *Disk) Remove(name string) error {
	return d.call("remove", name, func() error { return d.files.Remove(name, d.host.Now()) })
}

// RemoveAll removes a file, or a directory with everything in it, if it exists. A crash may leave a
// part of that.
func (d *Disk) RemoveAll(name string) error {
	return d.call("remove", name, func() error { return d.files.RemoveAll(name, d.host.Now()) })
}

// Rename gives a file or a directory another name, and replaces a file or an empty directory of
// that name. After a crash the file has the old name or the new one.
func (d *Disk) Rename(from, to string) error {
	return d.call("rename", from, func() error { return d.files.Rename(from, to, d.host.Now()) })
}

// MkdirAll makes a directory and those that it is in, if they do not exist.
func (d *Disk) MkdirAll(name string, perm fs.FileMode) error {
	return d.call("mkdir", name, func() error { return d.files.MkdirAll(name, perm, d.host.Now()) })
}

// Stat describes a file or a directory. Its time is that of the host's clock.
func (d *Disk) Stat(name string) (info fs.FileInfo, err error) {
	err = d.callOn("stat", name, os.O_RDONLY, func(node *volume.Inode) error {
		info = node.Info(name)
		return nil
	})
	return info, err
}

// ReadDir returns the entries of a directory, sorted by name.
func (d *Disk) ReadDir(name string) (list []fs.DirEntry, err error) {
	err = d.callOn("readdir", name, os.O_RDONLY, func(node *volume.Inode) (err error) {
		list, err = node.List()
		return err
	})
	return list, err
}

// Sync syncs all files and names, as the command sync does.
func (d *Disk) Sync() error {
	return d.call("sync", ".", func() error {
		d.files.SyncAll()
		return nil
	})
}
