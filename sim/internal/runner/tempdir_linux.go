package runner

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// lockDir locks a directory of this user until the file is closed, or the process ends. It does not wait.
func lockDir(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errNotOurs
	} else if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == syscall.EWOULDBLOCK || err == nil && !hasName(f, path) {
		err = errNotOurs
	} else if err == nil && !isOwn(f) {
		err = fs.ErrPermission
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// hasName reports whether f still has this path. The previous holder of its lock may have removed it.
func hasName(f *os.File, path string) bool {
	opened, errOpened := f.Stat()
	named, errNamed := os.Lstat(path)
	return errOpened == nil && errNamed == nil && os.SameFile(opened, named)
}

// isOwn reports whether f belongs to this user.
func isOwn(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && int(info.Sys().(*syscall.Stat_t).Uid) == os.Geteuid()
}
