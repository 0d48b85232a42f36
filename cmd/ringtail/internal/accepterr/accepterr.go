// Package accepterr tells the command's servers which errors of a listener they should outlast.
package accepterr

import (
	"errors"
	"slices"
	"syscall"
)

var temporary = []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED}

// IsTemporary reports whether the next accept can succeed after err.
func IsTemporary(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	return !is(syscall.ENETDOWN) && slices.ContainsFunc(temporary, is) // ENETDOWN lasts, and may wrap any error
}
