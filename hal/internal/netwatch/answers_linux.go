package netwatch

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// answers is a set-associative cache of the kernel's answers. It grows with its clients, to 9 MiB
// for twice the 65,536 peers of a full host. Its times are those of routes.now.
type answers struct {
	seed    maphash.Seed
	buckets [4096]bucket
}

const (
	bucketSize = 32

	// A client that is still there after provenAge is hardly one of a flood's forged addresses. Its
	// answer is evicted as if it had been used protection later.
	provenAge  = time.Second
	protection = time.Minute
)

// A bucket holds the answers whose keys have the same hash. Its methods need mu to be held.
type bucket struct {
	mu      sync.Mutex
	entries []answer
}

// An answer is the kernel's last answer about a client.
type answer struct {
	key    clientKey
	queued bool                           // the client is in routes.background
	path   unique.Handle[sharedaddr.Path] // most clients share a few paths
	asked  time.Duration                  // just before the request was sent
	rank   time.Duration                  // a full bucket evicts the answer with the lowest rank
}

// A clientKey is a sharedaddr.Client in about half the space, and without pointers.
type clientKey struct {
	peer, local [16]byte
	port        uint16
	proto       uint8
	is4         bool
}

// keyOf keeps its copies of the addresses out of the frame of routes.Use.
//
//go:noinline
func keyOf(c *sharedaddr.Client) clientKey {
	return clientKey{c.Peer.As16(), c.Port.At.Addr().As16(), c.Port.At.Port(), c.Port.Proto, c.Peer.Is4()}
}

// lock returns the bucket of a key. The caller unlocks it.
func (a *answers) lock(key clientKey) *bucket {
	b := &a.buckets[maphash.Comparable(a.seed, key)%uint64(len(a.buckets))]
	b.mu.Lock()
	return b
}

// use returns the answer for a key, or nil, and postpones its eviction.
func (b *bucket) use(key clientKey, now time.Duration) *answer {
	for i := range b.entries {
		e := &b.entries[i]
		if e.key != key {
			continue
		}
		if now-e.asked > provenAge {
			e.rank = now + protection
		}
		return e
	}
	return nil
}

// store adds or replaces the answer for a key.
func (b *bucket) store(key clientKey, path sharedaddr.Path, asked time.Duration) {
	e := b.use(key, asked)
	if e == nil {
		e = b.vacancy()
		*e = answer{key: key, rank: asked}
	}
	e.path = unique.Make(path)
	e.asked = asked
}

// vacancy returns the place for a new answer.
func (b *bucket) vacancy() *answer {
	if len(b.entries) < bucketSize {
		b.entries = append(b.entries, answer{})
		return &b.entries[len(b.entries)-1]
	}
	victim := slices.MinFunc(b.entries, func(x, y answer) int { return cmp.Compare(x.rank, y.rank) })
	return &b.entries[slices.Index(b.entries, victim)]
}
