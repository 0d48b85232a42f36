package steer

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// hints records which core had the socket of a conversation, so that the next packet goes there first. A wrong or lost
// hint only makes a search longer.
type hints struct {
	secret [4]uint64
	slots  [1 << 14]atomic.Uint32 // bits of the hash, and the core plus one in the lowest byte
}

func (t *hints) hash(id stack.TransportEndpointID) uint64 {
	key := bridge.KeyOf(id)
	return key.Hash(&t.secret)
}

func (t *hints) slot(hash uint64) (*atomic.Uint32, uint32) {
	return &t.slots[hash>>50], uint32(hash>>26) << 8
}

// find returns the core of a hint. If there is none it returns the first core, which has the datagram sockets.
func (t *hints) find(hash uint64) (core int, ok bool) {
	slot, tag := t.slot(hash)
	if v := slot.Load(); v&^0xff == tag && v&0xff != 0 {
		return int(v&0xff) - 1, true
	}
	return 0, false
}

func (t *hints) set(hash uint64, core int) {
	if slot, tag := t.slot(hash); slot.Load() != tag|uint32(core+1) {
		slot.Store(tag | uint32(core+1))
	}
}
