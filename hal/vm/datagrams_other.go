//go:build !unix

package vm

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
)

func openDatagrams(*wire, string, bool) (Frames, error) {
	return nil, fmt.Errorf("this system has no Unix sockets for datagrams; leave out the key dgram: %w", hal.ErrNotSupported)
}
