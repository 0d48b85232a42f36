package packet

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
)

// rxBadBlock is the reason to drop a block of the ring that contradicts itself.
const rxBadBlock = afpacket.TxSlowPeer + 1

// sumStats adds up the counters of the queues. full is how many packets the kernel dropped
// because the socket, or the ring, was full.
func sumStats(rx, tx []*devqueue.Counters, full uint64) hal.Stats {
	s := devqueue.SumStats(rx, tx, afpacket.TxNoBufferName, afpacket.TxSlowPeerName, "rx-bad-block")
	s.Drops["rx-queue-full"] = full
	return s
}
