package plainnet

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// A closer is an open socket, or a pending dial.
type closer interface{ close() error }

// A registry holds the open sockets of a process, numbered in the order in which they were opened.
// Consecutive sockets are in different shards, so concurrent accepts and closes rarely meet at a
// lock. The zero value is empty. Its methods are safe for concurrent use.
type registry struct {
	last   atomic.Uint64 // the latest number; no socket has the number 0
	shards [64]registryShard
}

type registryShard struct {
	mu    sync.Mutex
	open  map[uint64]closer
	ended bool     // end has been called
	_     [40]byte // fills a cache line
}

func (r *registry) shard(number uint64) *registryShard {
	return &r.shards[number%uint64(len(r.shards))]
}

// add records c, or closes c if end has already been called.
func (r *registry) add(c closer) (number uint64) {
	number = r.last.Add(1)
	shard := r.shard(number)
	shard.mu.Lock()
	if shard.ended {
		shard.mu.Unlock()
		_ = c.close()
		return number
	}
	defer shard.mu.Unlock()
	if shard.open == nil {
		shard.open = map[uint64]closer{}
	}
	shard.open[number] = c
	return number
}

func (r *registry) remove(number uint64) {
	shard := r.shard(number)
	shard.mu.Lock()
	defer shard.mu.Unlock()
	delete(shard.open, number)
}

// end removes all sockets, and returns them in the order in which they were opened, which a simulation
// relies on.
func (r *registry) end() (ordered []closer) {
	open := map[uint64]closer{}
	for i := range r.shards {
		shard := &r.shards[i]
		shard.mu.Lock()
		maps.Copy(open, shard.open)
		shard.open = nil
		shard.ended = true
		shard.mu.Unlock()
	}
	for _, number := range slices.Sorted(maps.Keys(open)) {
		ordered = append(ordered, open[number])
	}
	return ordered
}
