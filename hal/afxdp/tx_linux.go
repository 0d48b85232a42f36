package afxdp

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
)

// txQueue is the transmit ring, which takes chunks with packets to the kernel, and the completion
// ring, which returns them empty. A chunk is a buffer in the memory that is shared with the
// kernel. Each ring has a slot for every chunk. So usually the device is full when Alloc finds no
// free chunk. The transmit ring is full first if the kernel has dropped packets: it returns their
// chunks before it frees their slots.
type txQueue struct {
	descriptor devqueue.QueueFD // not embedded, so that the queue is not Pollable: the descriptor does not show whether Alloc has room
	counters
	*common
	ring        producer[desc]
	completions consumer[uint64]
	pool        pool

	dirty        bool    // the kernel may not have taken all packets in the ring
	sendBackoff  backoff // the pause after a call in which the kernel did not take them all
	allocBackoff backoff // the pause after Alloc found no chunk, or Tx no slot
	detour       detour
}

func (q *txQueue) Notify(f func()) { q.descriptor.Notify(f) }

func (q *txQueue) Alloc(fs []hal.Frame, size int) (int, error) {
	fd := q.descriptor.Lock()
	defer q.descriptor.Unlock()
	n := pieces(size, q.payload())
	switch {
	case fd < 0:
		return 0, hal.ErrClosed
	case q.link.gone.Load():
		return 0, q.errGone()
	case size > q.MaxPacket():
		return 0, hal.ErrTooLong
	case len(fs) < n:
		return 0, hal.ErrShortBurst
	case q.detour.isActive:
		return q.allocDetour(fs, size)
	case len(q.pool.free) < n:
		if q.reap(); len(q.pool.free) < n {
			return 0, q.noteFull()
		}
	}
	q.allocBackoff.reset()
	for i := range n {
		ref := q.pool.get(lent)
		part := min(size, q.payload())
		size -= part
		fs[i].Lend(q.pool.chunk(ref)[q.meta:], headroom, part, ref)
		fs[i].More = i < n-1
	}
	return n, nil
}

// noteFull records that the device is full, so that Pending returns when to try again.
func (q *txQueue) noteFull() error {
	switch {
	case q.link.down.Load():
		q.allocBackoff.reset() // no chunk comes back before the link is up, and that wakes the sleeper
	case q.allocBackoff.expired():
		q.allocBackoff.start()
	}
	return q.checkRings()
}

func (q *txQueue) checkRings() error {
	if q.ring.broken || q.completions.broken {
		return q.errBroken()
	}
	return nil
}

// reap takes back the chunks that the kernel has completed.
func (q *txQueue) reap() {
	n := q.completions.ready(q.txRing)
	if n == 0 {
		return
	}
	for i := range n {
		chunk, _, ok := q.pool.find(q.completions.peek(i))
		if !ok {
			q.countDrop(txBadCompletion)
			continue
		}
		q.pool.put(chunk)
	}
	q.completions.skip(n)
	q.completions.publish()
}

// Tx implements [hal.TxQueue]. If the interface is down, or has no carrier, packets are lost
// and counted, without an error.
func (q *txQueue) Tx(fs []hal.Frame) (int, error) {
	fd := q.descriptor.Lock()
	defer q.descriptor.Unlock()
	switch {
	case fd < 0:
		return 0, hal.ErrClosed
	case q.link.gone.Load():
		return 0, q.errGone()
	case q.detour.isActive:
		return q.sendDetour(fs)
	}
	packets, bytes, i := 0, 0, 0
	defer func() { q.count(packets, bytes) }()
	for i < len(fs) {
		n := hal.ChainLen(fs[i:])
		if n == 0 {
			n = len(fs) - i // the chain has no end: all of it
		}
		chain := fs[i : i+n]
		size := hal.PacketLen(chain)
		if why, ok := q.checkPacket(chain, size); !ok {
			q.countDrop(why)
			q.takeBack(chain)
		} else if q.ring.room(n) < n { // see txQueue
			return i, q.noteFull()
		} else {
			q.queue(chain)
			packets++
			bytes += size
		}
		i += n
	}
	return i, nil
}

// checkPacket reports whether a packet can be sent, and if not, why.
func (q *txQueue) checkPacket(chain []hal.Frame, size int) (reason, bool) {
	m := &chain[0].Meta
	switch {
	case q.link.down.Load():
		return txLinkDown, false
	case size < hal.EthernetHeaderLen:
		return txRunt, false
	case m.GSO != hal.GSONone || !q.offload.Carries(*m):
		return txOffload, false
	case m.NeedsCsum && (m.CsumStart < hal.EthernetHeaderLen || int(m.CsumStart)+int(m.CsumOffset)+2 > len(chain[0].Data)):
		return txOffload, false
	case size > q.MaxPacket() || len(chain) > q.maxChain() || chain[len(chain)-1].More:
		return txTooLong, false
	}
	return 0, true
}

// queue puts a packet into the ring. A packet that was shortened may have frames without data.
// queue leaves them out, because the kernel rejects them.
func (q *txQueue) queue(chain []hal.Frame) {
	last := len(chain) - 1
	for len(chain[last].Data) == 0 {
		last--
	}
	for i := range chain {
		f := &chain[i]
		if len(f.Data) == 0 {
			q.pool.mustBeLent(f.Ref())
			q.pool.put(f.Ref())
			continue
		}
		d := desc{addr: q.address(f), size: uint32(len(f.Data))}
		if i < last {
			d.options = optContinued
		}
		if i == 0 && f.Meta.NeedsCsum {
			d.options |= optMetadata
			q.writeMetadata(d.addr, &f.Meta)
		}
		q.pool.move(f.Ref(), kernel)
		q.ring.put(d)
	}
	q.dirty = true
}

// address returns the address of the data of a frame from Alloc.
func (q *txQueue) address(f *hal.Frame) uint64 {
	ref := f.Ref()
	q.pool.mustBeLent(ref)
	buf := q.pool.chunk(ref)
	at := len(buf) - cap(f.Data) // the start of Data may have moved, but buf and Data have the same end
	if at < q.meta || &buf[at] != &f.Data[0] {
		panic("afxdp: Tx of a frame that is not from Alloc of this queue")
	}
	return ref<<q.pool.shift + uint64(at)
}

// writeMetadata writes the metadata that makes the kernel complete a checksum (struct
// xsk_tx_metadata).
func (q *txQueue) writeMetadata(addr uint64, m *hal.Meta) {
	b := q.pool.mem[addr-uint64(q.meta) : addr]
	binary.NativeEndian.PutUint64(b, unix.XDP_TXMD_FLAGS_CHECKSUM)
	binary.NativeEndian.PutUint16(b[8:], m.CsumStart)
	binary.NativeEndian.PutUint16(b[10:], m.CsumOffset)
}

func (q *txQueue) Release(fs []hal.Frame) {
	fd := q.descriptor.Lock()
	defer q.descriptor.Unlock()
	switch {
	case q.detour.isActive:
		q.detour.queue.Load().Release(fs)
	case fd < 0:
		q.endLoans(&q.pool, fs)
	default:
		q.takeBack(fs)
	}
}

func (q *txQueue) takeBack(fs []hal.Frame) {
	for i := range fs {
		q.pool.mustBeLent(fs[i].Ref())
		q.pool.put(fs[i].Ref())
	}
}
