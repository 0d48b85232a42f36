package api

import (
	"iter"
	"math/bits"
	"sync"
	"sync/atomic"
)

// The size of a block is a power of two from 1<<minBlock to 1<<maxBlock bytes. A larger SGA
// consists of several blocks.
const (
	minBlock = 8
	maxBlock = 16
)

// A block is a piece of pooled memory, together with the state of the SGA that owns it. A large SGA
// has a chain of blocks, and only the first block's state is used.
type block struct {
	// state holds the generation in its upper 32 bits. The generation advances with each Free,
	// which exposes stale copies of the SGA. The lower 32 bits hold the flag dropped, and the
	// number of pushes that borrow the SGA.
	state atomic.Uint64

	buf   []byte    // the memory; its length is a power of two
	segs  [][]byte  // the SGA's segments, one for each block of the chain
	bytes int64     // total size of all blocks of the chain
	next  *block    // next block of the chain, or of the free list blockStore.spare
	one   [1][]byte // backs segs while there is only one segment
}

// dropped is a flag in a block's state. It means that the token of the only push that borrows the
// SGA was dropped, so the SGA is freed when that push is done.
const dropped = 1 << 31

var blockPools [maxBlock + 1]sync.Pool

// getBlock returns a block for n > 0 bytes. If n exceeds the largest size, the block has that size.
func getBlock(n int) *block {
	size := min(max(bits.Len(uint(n-1)), minBlock), maxBlock)
	if a, ok := blockPools[size].Get().(*block); ok {
		return a
	}
	return &block{buf: make([]byte, 1<<size)}
}

// newBlock returns a chain of blocks for size > 0 bytes. The chain is not yet included in the
// totals of any blockStore.
func newBlock(size int) *block {
	a := getBlock(size)
	a.segs = a.one[:0]
	a.bytes = 0
	for last := a; ; last = last.next {
		n := min(size, len(last.buf))
		a.segs = append(a.segs, last.buf[:n:n])
		a.bytes += int64(len(last.buf))
		size -= n
		if size == 0 {
			return a
		}
		last.next = getBlock(size)
	}
}

// recycle returns all blocks of the chain to their pools.
func (a *block) recycle() {
	for a != nil {
		next := a.next
		a.next = nil
		a.segs = nil
		blockPools[bits.Len(uint(len(a.buf)-1))].Put(a)
		a = next
	}
}

// Blocks returns the whole blocks of memory behind the SGA that a push borrows, if that SGA comes
// from Alloc or from a pop. For other ops it returns nothing. Blocks are Go memory that later SGAs
// reuse, so a transport may keep a block registered with a device for as long as it holds a
// reference to the block. Call Blocks only while the op belongs to the transport.
func (o *Op) Blocks() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if c, ok := o.User.(*call); ok && o.Kind == KindWrite {
			for a := c.queueOp.sga.block; a != nil; a = a.next {
				if !yield(a.buf) {
					return
				}
			}
		}
	}
}

// A blockStore counts the memory of a LibOS's SGAs. It also keeps a free list of blocks of the
// smallest size, because one mutex is cheaper than a sync.Pool plus atomic counters. No other lock
// is acquired while the mutex is held.
type blockStore struct {
	mu     sync.Mutex
	live   int64  // number of SGAs that are not freed
	bytes  int64  // memory of those SGAs
	spare  *block // head of the free list
	spares int    // length of the free list
}

// maxSpareBlocks limits the free list. It is enough for the pops of several bursts.
const maxSpareBlocks = 256

// get returns a chain of blocks for size > 0 bytes, and counts it as in use.
func (p *blockStore) get(size int) *block {
	p.mu.Lock()
	a := p.spare
	if a == nil || size > 1<<minBlock {
		p.mu.Unlock()
		return p.count(newBlock(size))
	}
	p.spare = a.next
	p.spares--
	p.live++
	p.bytes += a.bytes
	p.mu.Unlock()
	a.next = nil
	a.one[0] = a.buf[:size:size]
	return a
}

// count adds a new chain of blocks to the totals of the memory in use, and returns the chain.
func (p *blockStore) count(a *block) *block {
	p.mu.Lock()
	p.live++
	p.bytes += a.bytes
	p.mu.Unlock()
	return a
}

// put frees a chain of blocks, and subtracts it from the totals.
func (p *blockStore) put(a *block) {
	p.mu.Lock()
	p.live--
	p.bytes -= a.bytes
	keep := a.bytes == 1<<minBlock && p.spares < maxSpareBlocks
	if keep {
		a.next = p.spare
		p.spare = a
		p.spares++
	}
	p.mu.Unlock()
	if !keep {
		a.recycle()
	}
}
