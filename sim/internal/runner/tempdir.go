package runner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// A TempDir is a temporary directory with a predictable name. Its process holds a lock on it, so that
// others can tell when that process has ended without removing it.
type TempDir struct {
	Path string
	lock *os.File // nil if the file system has no locks
}

// errNotOurs means that another process or user has a directory, or has removed it.
var errNotOurs = errors.New("the directory belongs to another process")

// MakeTempDir creates an empty directory whose name is prefix and the first number that no living process uses.
func MakeTempDir(prefix string) (TempDir, error) {
	for i := 1; ; i++ {
		path := fmt.Sprintf("%s%02d", prefix, i)
		removeAbandoned(path)
		if err := os.Mkdir(path, 0o700); errors.Is(err, fs.ErrExist) {
			continue
		} else if err != nil {
			return TempDir{}, err
		}
		lock, err := lockDir(path)
		if err == errNotOurs { // another process has just taken it for abandoned
			continue
		}
		tell(tempDirMessage, path) // the parent removes it if this process does not
		return TempDir{path, lock}, nil
	}
}

// Remove removes the directory with its contents.
func (d TempDir) Remove() error {
	if d.lock != nil {
		defer d.lock.Close()
	}
	return os.RemoveAll(d.Path)
}

// removeAbandoned removes a directory of MakeTempDir if its process has ended.
func removeAbandoned(path string) {
	if lock, err := lockDir(path); err == nil {
		_ = TempDir{path, lock}.Remove() // if it stays, MakeTempDir takes the next number
	}
}
