//go:build !linux

package runner

import (
	"errors"
	"os"
)

// lockDir fails, because only on Linux does the overlay ask for temporary directories.
func lockDir(string) (*os.File, error) { return nil, errors.ErrUnsupported }
