package afxdp

import (
	"fmt"
	"math/bits"
)

// layout divides the memory that is shared with the kernel into chunks, each of which holds a
// frame, and the chunks among the rx and tx queues.
type layout struct {
	chunk   int // bytes of a chunk, a power of two
	rx, tx  int // chunks of each rx queue and of each tx queue
	fill    int // slots of the fill ring: room for all of rx
	rxRing  int // slots of the receive ring
	txRing  int // slots of the transmit and completion rings: room for all of tx
	loans   int // received frames that may be on loan at a time
	rxChain int // most chunks of a packet
	txChain int
	meta    int // bytes of metadata before a packet to send; 0: the kernel does not support it
}

// The kernel's headroom at the start of a received chunk (XDP_PACKET_HEADROOM), and that for
// the caller in a chunk to send.
const (
	kernelRoom = 256
	headroom   = 64
)

// metaLength is the length of the metadata before a packet to send (struct
// xsk_tx_metadata).
const metaLength = 24

// overhead is how much longer than the MTU a packet may be: the MTU includes neither the
// Ethernet header nor a VLAN tag (IEEE 802.1Q).
const overhead = 14 + 4

// defaultFrames leaves 4096 frames in the fill ring when the receive ring is full and no frame
// is on loan. With 2048, a machine with few cores loses frames in a flood.
const defaultFrames = 8192

// memoryBudget limits the memory for the frames of all queues, in bytes, unless Config.Frames is set.
// The NIC of a server has a queue for each CPU, and spreads a flood over all of them.
const memoryBudget = 256 << 20

// The sizes of a chunk that the kernel supports, in bytes.
const (
	minChunk = 2048
	maxChunk = 4096
)

// chunkFor returns the smallest size of a chunk that the packets of an MTU allow.
func chunkFor(mtu int) int {
	if mtu+overhead > minChunk-kernelRoom {
		return maxChunk
	}
	return minChunk
}

// framesInBudget returns the default number of frames of each queue.
func framesInBudget(queues, chunk int) int {
	frames := defaultFrames
	for frames > minFrames && queues*frames > memoryBudget/chunk {
		frames /= 2
	}
	return frames
}

// newLayout divides the chunks of one queue. frames is their number, a power of two.
func newLayout(frames, chunk, mtu, meta int) layout {
	if frames == 0 {
		frames = defaultFrames
	}
	l := layout{chunk: chunk, meta: meta}
	l.rx = rxFrames(frames)
	l.tx = frames - l.rx
	l.fill, l.rxRing, l.txRing, l.loans = frames, frames/4, l.tx, frames/4
	l.rxChain = pieces(mtu+overhead, l.chunk-kernelRoom)
	l.txChain = pieces(mtu+overhead, l.payload())
	return l
}

// rxFrames returns how many of the chunks of a queue are for receiving.
func rxFrames(frames int) int { return frames - frames/4 }

// payload returns how many bytes of a packet fit a chunk to send.
func (l *layout) payload() int { return l.chunk - headroom - l.meta }

func (l *layout) maxChain() int { return max(l.rxChain, l.txChain) }

// pieces returns how many pieces of size bytes n bytes take, at least one.
func pieces(n, size int) int { return max(1, (n+size-1)/size) }

// A holder is the side that has a chunk.
type holder uint8

const (
	idle   holder = iota // free
	lent                 // the caller of the queue
	kernel               // the kernel; also while it is in a ring on the way there or back
)

// A pool is the chunks of one rx or tx queue. It records the holder of each, so a wrong address
// from the kernel cannot turn one chunk into two frames. Like the queue, it is used by one
// goroutine at a time.
// It does not notice if the kernel returns a chunk that is still in the fill ring.
type pool struct {
	mem     []byte // the memory of all queues
	shift   int    // from a chunk's number to its address
	first   uint64 // number of the first chunk
	holders []holder
	free    []uint64 // numbers of the idle ones; the last one returned is lent first
	onLoan  int      // number of lent chunks

	counted bool // the device is closed, and countLoans was called
}

func newPool(mem []byte, chunk int, first uint64, n int) pool {
	p := pool{mem: mem, shift: bits.TrailingZeros(uint(chunk)), first: first, holders: make([]holder, n), free: make([]uint64, n)}
	for i := range p.free {
		p.free[i] = first + uint64(n-1-i)
	}
	return p
}

func (p *pool) size() int { return 1 << p.shift }

// chunk returns the memory of a chunk. Its capacity is that of the chunk, too.
func (p *pool) chunk(n uint64) []byte {
	at := int(n << p.shift)
	return p.mem[at : at+p.size() : at+p.size()]
}

// get takes an idle chunk. There must be one.
func (p *pool) get(to holder) (n uint64) {
	n = p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	p.move(n, to)
	return n
}

// put makes a chunk idle.
func (p *pool) put(n uint64) {
	p.move(n, idle)
	p.free = append(p.free, n)
}

func (p *pool) move(n uint64, to holder) {
	w := &p.holders[n-p.first]
	if *w == lent {
		p.onLoan--
	}
	if to == lent {
		p.onLoan++
	}
	*w = to
}

// countLoans returns how many chunks are on loan when the device is closed.
func (p *pool) countLoans() int {
	p.counted = true
	return p.onLoan
}

// has reports whether n is the number of a chunk of this pool with that holder.
func (p *pool) has(n uint64, at holder) bool {
	return n >= p.first && n-p.first < uint64(len(p.holders)) && p.holders[n-p.first] == at
}

// find returns the chunk at an address that the kernel returns, and the offset there. It
// refuses a chunk of another pool, and one that the kernel does not have.
func (p *pool) find(addr uint64) (n uint64, offset int, ok bool) {
	n = addr >> p.shift
	return n, int(addr & uint64(p.size()-1)), p.has(n, kernel)
}

// mustBeLent panics if a loan ends that was not open: the kernel may be writing to the chunk
// already.
func (p *pool) mustBeLent(ref uint64) {
	if !p.has(ref, lent) {
		panic(fmt.Sprintf("hal: a frame was released twice, or to the wrong queue (frame %#x)", ref))
	}
}
