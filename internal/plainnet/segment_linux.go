package plainnet

import (
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// maxSegments is how many datagrams one send may be split into (UDP_MAX_SEGMENTS of Linux).
const maxSegments = 128

// A segmentBatch is the memory that sendSegments needs for one call.
type segmentBatch struct {
	messages [maxSegments]api.Message
	buffers  [maxSegments][]byte
}

var segmentBatches = sync.Pool{New: func() any { return new(segmentBatch) }}

// sendSegments sends p as datagrams of control.segmentSize bytes, of which the last may be shorter.
// The host combines them into one GSO packet if the device supports that.
func (c *hostPacketConn) sendSegments(p []byte, control *sendControl, to netip.AddrPort) (int, error) {
	size := control.segmentSize
	if len(p) > size*maxSegments {
		return 0, syscall.EINVAL
	}
	b := segmentBatches.Get().(*segmentBatch)
	count := 0
	for segment := range slices.Chunk(p, size) {
		b.buffers[count] = segment
		b.messages[count] = api.Message{Buffers: b.buffers[count : count+1], Addr: to, Local: control.from}
		count++
	}
	sent, err := c.WriteBatch(b.messages[:count])
	clear(b.buffers[:count])
	segmentBatches.Put(b)
	return min(sent*size, len(p)), err
}
