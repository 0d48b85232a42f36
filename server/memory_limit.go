package server

import (
	"cmp"

	"github.com/ringtail-net/ringtail/internal/base/memlimit"
)

// minDefaultShare is the least that a core gets by default, even in a small container. A lower
// share would not slow a long response down, but close its connection.
const minDefaultShare = 128 << 20

// defaultShare returns a core's share of the default of MaxBufferedBytes, and warns if the process
// is too small for it. hostMemory is the host's Limits.Memory, or 0. All sizes are in bytes.
func defaultShare(hostMemory int, processLimit int64, cores int, log *warnings) int {
	if least := int64(cores) * minDefaultShare; least > processLimit/2 {
		log.defaultTooLarge(least, processLimit)
	}
	limit := memlimit.Cap(cmp.Or(hostMemory, memlimit.DefaultBuffers), processLimit)
	return max(limit/cores, minDefaultShare)
}
