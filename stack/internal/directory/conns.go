package directory

import (
	"github.com/ringtail-net/ringtail/internal/base/prefetch"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
)

// A ConnSet lists the TCP connections of all cores of a host, including handshakes and TIME-WAIT. It
// does not record which core has a connection. It is safe for concurrent use. A nil ConnSet stays
// empty, which suits a host with one core.
type ConnSet struct {
	secret [4]uint64 // keeps a peer from choosing addresses that collide with an entry
	hashes set
}

// maxConnBuckets limits a ConnSet to 64 MiB.
const maxConnBuckets = 1 << 21

// NewConnSet returns an empty set that expects so many connections. Each takes 16 to 32 bytes.
func NewConnSet(conns int, random func() uint64) *ConnSet {
	return &ConnSet{
		secret: [4]uint64{random(), random(), random(), random()},
		hashes: newSet(min(conns/2+1, maxConnBuckets)),
	}
}

// Prefetch loads the cache line of a connection, which another CPU has often written last.
func (c *ConnSet) Prefetch(key *bridge.FlowKey) {
	if c != nil {
		b, _ := c.hashes.find(key.Hash(&c.secret))
		prefetch.All(b)
	}
}

// Add adds an entry for a connection, which may have one already.
func (c *ConnSet) Add(key *bridge.FlowKey) {
	if c != nil {
		c.hashes.add(key.Hash(&c.secret))
	}
}

// Claim is Add for a connection that a peer opens. If another core has just received a copy of the
// peer's segment, Claim adds nothing and returns false on at least one of the two cores.
//
// Claim also returns false for about one in a billion other connections, whose hash equals that of
// an entry. It misses an entry that has found its bucket full, so the caller must first have asked
// the other cores if MayHave is true.
func (c *ConnSet) Claim(key *bridge.FlowKey) bool {
	return c == nil || c.hashes.addFirst(key.Hash(&c.secret))
}

// Remove undoes one call of Add, or a successful call of Claim.
func (c *ConnSet) Remove(key *bridge.FlowKey) {
	if c != nil {
		c.hashes.remove(key.Hash(&c.secret))
	}
}

// MayHave returns false if it is certain that the set has no entry for a connection.
func (c *ConnSet) MayHave(key *bridge.FlowKey) bool {
	return c != nil && c.hashes.has(key.Hash(&c.secret))
}
