package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/base/memlimit"
)

func TestDefaultShare(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		hostMemory   int
		processLimit int64
		cores, want  int
		warns        bool
	}{
		{0, memlimit.None, 1, 1024 * mib, false},
		{0, memlimit.None, 4, 256 * mib, false},
		{0, memlimit.None, 16, 128 * mib, false},
		{1536 * mib, memlimit.None, 1, 1536 * mib, false},
		{64 * mib, memlimit.None, 1, 128 * mib, false},
		{0, 2048 * mib, 2, 256 * mib, false},
		{0, 256 * mib, 1, 128 * mib, false},
		{0, 255 * mib, 1, 128 * mib, true},
		{0, 2048 * mib, 16, 128 * mib, true},
	} {
		var log strings.Builder
		got := defaultShare(c.hostMemory, c.processLimit, c.cores, &warnings{logger: slog.New(slog.NewTextHandler(&log, nil))})
		if got != c.want || strings.Contains(log.String(), "set MaxBufferedBytes") != c.warns {
			t.Errorf("%+v: got %d, and the log %q", c, got, log.String())
		}
	}
}
