package accepterr

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestIsTemporary(t *testing.T) {
	for err, want := range map[error]bool{
		nil:           false,
		net.ErrClosed: false,
		&net.OpError{Op: "accept", Err: syscall.EMFILE}: true,
		errors.Join(syscall.ENETDOWN, syscall.ENOMEM):   false, // the accept would be repeated forever
	} {
		if got := IsTemporary(err); got != want {
			t.Errorf("IsTemporary(%v) = %v", err, got)
		}
	}
}
