package packet

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// The ring has as many blocks as frames can be on loan, since each frame may hold another
// block. A block has room for the longest GSO packet with all headers, or for some 80 packets
// of 1500 bytes, or 700 short ones.
const (
	ringBlock   = 128 << 10
	ringBlocks  = devqueue.GSOLoans
	ringTimeout = 1 // ms after its first packet, the kernel hands over a block that is not full
)

// ringQueue is the receive queue of ring=on, a TPACKET_V3 ring. The kernel hands over one block
// at a time, in order. The queue returns a block when all its packets were lent and released.
type ringQueue struct {
	rxBase
	mem     []byte
	size    int    // of a block
	current int    // number of the block that is read, or is read next
	open    bool   // the current block is being read, and next is valid
	next    cursor // the next packet in the current block
	blocks  [ringBlocks]struct {
		lent int  // frames on loan
		read bool // all its packets were lent, or dropped
	}

	// Frames on loan, by number, to detect a frame that is released twice.
	lent [devqueue.GSOLoans]struct {
		block int
		out   bool
	}
	free   []int // numbers that are not in use
	closed bool  // Close was called: mem is empty memory, or unmapped
}

// newRing sets up a socket's ring and returns the queue that reads it. The socket must not be
// bound yet, so that it receives no packet before.
func newRing(s *interfaceState, fd, size int) (*ringQueue, error) {
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VERSION, unix.TPACKET_V3); err != nil {
		return nil, fmt.Errorf("the kernel has no TPACKET_V3 (Linux 3.2 has; leave out ring=on): %w: %w", hal.ErrNotSupported, err)
	}
	req := unix.TpacketReq3{
		Block_size: uint32(size), Block_nr: ringBlocks,
		Frame_size: 2048, Frame_nr: uint32(size) / 2048 * ringBlocks, // the kernel checks that they agree, and uses neither
		Retire_blk_tov: ringTimeout,
	}
	if err := unix.SetsockoptTpacketReq3(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &req); err != nil {
		return nil, fmt.Errorf("a ring of %d MiB (fewer queues take less, ring=off takes none): %w", ringBlocks*size>>20, err)
	}
	mem, err := mapRing(fd, ringBlocks*size)
	if err != nil {
		return nil, fmt.Errorf("mapping the ring: %w", err)
	}
	return newRingQueue(s, mem), nil
}

func newRingQueue(s *interfaceState, mem []byte) *ringQueue {
	q := &ringQueue{rxBase: rxBase{interfaceState: s}, mem: mem, size: len(mem) / ringBlocks, free: make([]int, 0, devqueue.GSOLoans)}
	for i := range devqueue.GSOLoans {
		q.free = append(q.free, i)
	}
	return q
}

func (q *ringQueue) block(i int) block { return q.mem[i*q.size : (i+1)*q.size : (i+1)*q.size] }

func (q *ringQueue) Rx(fs []hal.Frame) (int, error) {
	if len(fs) < 1 {
		return 0, hal.ErrShortBurst
	}
	fd := q.Lock()
	defer q.Unlock()
	if fd < 0 {
		return 0, hal.ErrClosed
	}
	n, bytes := 0, 0
	for n < len(fs) && len(q.free) > 0 && q.openBlock() {
		if q.next.left == 0 {
			q.finishBlock()
			continue
		}
		if f, ok := q.lendNext(); ok {
			fs[n] = f
			bytes += len(f.Data)
			n++
		}
	}
	q.Count(n, bytes)
	q.reportSYNs(fs[:n], n < len(fs))
	if n == 0 && len(q.free) > 0 {
		return 0, q.takeError(fd)
	}
	return n, nil
}

// openBlock opens the current block if it is not open yet, and reports whether there is a block
// to read.
func (q *ringQueue) openBlock() bool {
	if q.open {
		return true
	}
	b := q.block(q.current)
	if q.blocks[q.current].read || b.status().Load()&unix.TP_STATUS_USER == 0 {
		return false
	}
	q.open = true
	ok := false
	if q.next, ok = b.first(); !ok {
		q.CountDrop(rxBadBlock)
		q.next.left = 0
	}
	return true
}

// finishBlock goes on to the next block. The kernel gets this one back if no frame of it is on
// loan.
func (q *ringQueue) finishBlock() {
	q.blocks[q.current].read = true
	q.returnBlock(q.current)
	q.open = false
	q.current = (q.current + 1) % ringBlocks
}

// returnBlock hands a block back to the kernel if it was read and no frame of it is on loan.
func (q *ringQueue) returnBlock(i int) {
	if b := &q.blocks[i]; b.read && b.lent == 0 {
		b.read = false
		q.block(i).status().Store(unix.TP_STATUS_KERNEL)
	}
}

// lendNext lends the next packet of the open block, or drops it and returns false.
func (q *ringQueue) lendNext() (f hal.Frame, ok bool) {
	b := q.block(q.current)
	p, ok := b.next(&q.next, offload.VirtioLen)
	if !ok {
		q.CountDrop(rxBadBlock)
		return f, false
	}
	buf := b[p.start-offload.VirtioLen : p.end : p.end]
	meta, why, ok := parsePacket(buf, len(buf), p.cut)
	if !ok {
		q.CountDrop(why)
		return f, false
	}
	ref := q.free[len(q.free)-1]
	q.free = q.free[:len(q.free)-1]
	q.lent[ref].block, q.lent[ref].out = q.current, true
	q.blocks[q.current].lent++
	f = hal.NewFrame(buf, offload.VirtioLen, len(buf)-offload.VirtioLen, uint64(ref))
	f.Meta = meta
	return f, true
}

func (q *ringQueue) Release(fs []hal.Frame) {
	q.Lock()
	defer q.Unlock()
	for i := range fs {
		ref := fs[i].Ref()
		if ref >= devqueue.GSOLoans || !q.lent[ref].out {
			if q.closed {
				continue
			}
			panic(fmt.Sprintf("hal: a frame was released twice, or to the wrong queue (frame %d)", ref))
		}
		q.lent[ref].out = false
		q.free = append(q.free, int(ref))
		if at := q.lent[ref].block; !q.closed {
			q.blocks[at].lent--
			q.returnBlock(at)
		}
	}
	if q.closed {
		q.unmap()
	}
}

// retire removes the socket from the queue, and gives the ring's memory back to
// the kernel. Frames on loan stay readable, but their bytes are zero: empty memory replaces the
// ring. It is unmapped when the last frame is released.
func (q *ringQueue) retire() error {
	q.Retire()
	q.Lock()
	defer q.Unlock()
	q.closed = true
	if len(q.free) < devqueue.GSOLoans {
		return replaceRing(q.mem)
	}
	return q.unmap()
}

// unmap removes the mapping if no frame is on loan.
func (q *ringQueue) unmap() error {
	if len(q.free) < devqueue.GSOLoans || q.mem == nil {
		return nil
	}
	mem := q.mem
	q.mem = nil
	return unmapRing(mem)
}
