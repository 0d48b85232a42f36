package gateway

import (
	"net/netip"
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// This file lets JoinPackets pass on a GSO packet whole, so that QUIC costs one system call for up to
// 64 datagrams. No datagram ever waits for a later one.

// A run is one or more datagrams with the same address, as in a GSO packet.
type run struct {
	data []byte
	size int            // of each datagram; the last may be shorter
	addr netip.AddrPort // invalid if the socket has returned no IP address
}

// The limits of a GSO packet: Linux's UDP_MAX_SEGMENTS before 6.9, and the bytes that fit beside
// any headers.
const maxRun, maxRunBytes = 64, 65000

func runOfOne(b []byte, addr netip.AddrPort) run { return run{b, len(b), addr} }

func (r run) hasSeveral() bool { return len(r.data) > r.size }

// cut removes the first datagram, which may be empty, and reports whether another follows. An iterator
// would cost copyPackets five allocations for each run.
func (r *run) cut() (first []byte, more bool) {
	n := min(r.size, len(r.data))
	first, r.data = r.data[:n], r.data[n:]
	return first, len(r.data) > 0
}

// accepts reports whether a datagram of n bytes may be added to the run.
func (r run) accepts(n int, addr netip.AddrPort) bool {
	return addr == r.addr && 0 < n && n <= r.size && len(r.data)%r.size == 0 &&
		len(r.data)+n <= min(maxRunBytes, maxRun*r.size)
}

// A runBuffer has room for any datagram after a run, or after another datagram.
type runBuffer [2 * len(buffer{})]byte

var runBuffers = sync.Pool{New: func() any { return new(runBuffer) }}

// passQueued calls f with a datagram of c and those that are queued behind it, joined into runs.
func passQueued(c *api.PacketConn, r run, f packetFunc) error {
	b := runBuffers.Get().(*runBuffer)
	defer runBuffers.Put(b)
	for r.data = append(b[:0], r.data...); ; {
		next, noMore := friend.Of(c).Receive(direct.Read{Buffer: b[len(r.data):], OnlyQueued: true}, nil)
		if noMore == nil && r.accepts(len(next.Data), next.From) {
			r.data = r.data[:len(r.data)+len(next.Data)]
			continue
		}
		if err := f(r); err != nil || noMore != nil {
			return err
		}
		r = runOfOne(append(b[:0], next.Data...), next.From)
	}
}

var batches = sync.Pool{New: func() any { return new([maxRun]api.Message) }}

func (s hostSocket) writeRun(r run) (n int) {
	batch := batches.Get().(*[maxRun]api.Message)
	defer batches.Put(batch)
	for rest := r; len(rest.data) > 0 && n < maxRun; n++ {
		b, _ := rest.cut()
		batch[n] = api.Message{Buffers: append(batch[n].Buffers[:0], b), Addr: r.addr}
	}
	n, _ = s.c.WriteBatch(batch[:n])
	return min(n*r.size, len(r.data))
}
