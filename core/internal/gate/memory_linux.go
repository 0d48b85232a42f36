package gate

import (
	"hash/maphash"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// facts is a set of things that the gate has found out.
type facts uint16

// Facts about a SYN.
const (
	arrived  facts = 1 << iota // the interface has received it with these addresses
	passed                     // the kernel has let it in
	offered                    // the kernel may have given it to the program's socket, and not to the sink
	approved                   // the worker has decided that the host may answer it
	declined                   // the worker has decided that the host must not answer it

	// Facts about a stray segment, a connection and a client.
	strayPassed // the kernel has let the segment in
	ofHost      // the host has had the connection
	ofKernel    // a socket of the kernel has the connection
	unclaimed   // no other socket of the kernel has answered the client
)

// A subject is the keyed hash of what the facts are about. A peer cannot predict it, and its 64 bits
// make a collision too rare to matter.
type subject uint64

// A memory holds facts for a few seconds, or less under a flood. It has no timer.
type memory struct {
	seed       maphash.Seed
	young, old map[subject]facts
	youngSince time.Time
}

// A generation of a memory ends at one of these limits.
const (
	generationTime = 4 * time.Second
	generationSize = 1 << 15
)

func newMemory() memory {
	return memory{seed: maphash.MakeSeed(), young: map[subject]facts{}, old: map[subject]facts{}}
}

// segment names a SYN by its sequence number, or a stray segment by its acknowledgement number.
func (m *memory) segment(c sharedaddr.Conn, number uint32) subject {
	type key struct {
		local, peer         [16]byte
		localPort, peerPort uint16
		number              uint32
	}
	k := key{c.Local.Addr().As16(), c.Peer.Addr().As16(), c.Local.Port(), c.Peer.Port(), number}
	return subject(maphash.Comparable(m.seed, k))
}

func (m *memory) conn(c sharedaddr.Conn) subject { return m.segment(c, 0) }

func (m *memory) client(c sharedaddr.Conn) subject {
	c.Peer = netip.AddrPortFrom(c.Peer.Addr(), 0)
	return m.conn(c)
}

// advance forgets old facts. Call it before each use of the memory.
func (m *memory) advance(now time.Time) {
	age := now.Sub(m.youngSince)
	if age < generationTime && len(m.young) < generationSize {
		return
	}
	if age >= 2*generationTime {
		clear(m.young)
	}
	clear(m.old)
	m.young, m.old = m.old, m.young
	m.youngSince = now
}

func (m *memory) get(s subject) facts { return m.young[s] | m.old[s] }

func (m *memory) has(s subject, f facts) bool { return m.get(s)&f == f }

func (m *memory) add(s subject, f facts) { m.young[s] |= f }

// remove forgets facts that the memory has.
func (m *memory) remove(s subject, f facts) {
	for _, generation := range []map[subject]facts{m.young, m.old} {
		if known, ok := generation[s]; ok {
			generation[s] = known &^ f
		}
	}
}
