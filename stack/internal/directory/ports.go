package directory

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// portUse tells which sockets a port has. It decides about most packets without a hash: the port is
// closed, or it is open on all addresses.
type portUse uint32

// A portUse is the sum of these values, one for each distinct address of its sockets.
const (
	anyIPv4 portUse = 1 << iota
	anyIPv6
	specific // a socket with a local address or a peer, which is in Directory.sockets
)

// A portTable holds a portUse for each port of TCP, UDP and ICMP. Its blocks are allocated on
// demand, because most hosts use few ports. Any goroutine may read it, but only one may change it
// at a time.
type portTable [3][256]atomic.Pointer[[256]atomic.Uint32]

func (t *portTable) block(proto uint8, port uint16) *atomic.Pointer[[256]atomic.Uint32] {
	switch proto {
	case iphdr.TCP:
		return &t[0][port/256]
	case iphdr.UDP:
		return &t[1][port/256]
	}
	return &t[2][port/256]
}

func (t *portTable) load(proto uint8, port uint16) portUse {
	if block := t.block(proto, port).Load(); block != nil {
		return portUse(block[port%256].Load())
	}
	return 0
}

func (t *portTable) add(proto uint8, port uint16, change portUse) {
	block := t.block(proto, port)
	if block.Load() == nil {
		block.Store(new([256]atomic.Uint32))
	}
	block.Load()[port%256].Add(uint32(change))
}
