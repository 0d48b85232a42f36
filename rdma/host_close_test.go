//go:build rdma && cgo && linux

package rdma

import (
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/draining"
	"github.com/ringtail-net/ringtail/rdma/internal/rsocket"
)

// These clients have answered nothing until their connections timed out. The test needs no device.
func TestCloseReportsASilentClientThatLacksAResponse(t *testing.T) {
	for _, c := range []struct {
		lacks  uint64
		isCut  bool // its last write has failed
		result error
	}{
		{draining.MaxGoodbye, false, nil},
		{draining.MaxGoodbye + 1, false, os.ErrDeadlineExceeded},
		{draining.MaxGoodbye + 1, true, nil},
	} {
		h := new(host)
		h.config.Logger = slog.New(slog.DiscardHandler)
		s := &socket{state: connected, err: syscall.ETIMEDOUT, resets: c.isCut, stream: new(rsocket.Stream)}
		s.stream.Written = c.lacks
		err := h.awaitDelivery(t.Context(), []*delivery{{s, 0, time.Now()}})
		if !errors.Is(err, c.result) || draining.ExitStatus(err) != 0 {
			t.Errorf("%+v: Close returns %v", c, err)
		}
	}
}
