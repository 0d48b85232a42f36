package afxdp

import (
	"fmt"
	"math"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
)

// A detour sends a queue's packets through a packet socket while a slow peer would stall the transmit ring.
//
// In copy mode the kernel charges a packet to the socket, and keeps its chunk, until the packet has
// left the machine. The ring is strictly in order, so one peer behind a shaper would delay all others.
// An [afpacket.TxQueue] can separate peers.
//
// The queue changes between the ring and the detour only while it has no frame on loan, so a frame
// always returns to where it came from.
type detour struct {
	isActive   bool
	hasRefused bool // Alloc or Tx has found the detour full since the last Flush

	stall      afpacket.Stall // of the ring
	stallIndex uint32         // the kernel's index of the ring when the stall began

	queue atomic.Pointer[gsoQueue] // nil until the first detour
	cause atomic.Pointer[error]    // why a detour was impossible
}

// stallSlots is the number of slots that the kernel has to take in [afpacket.StallTime]. It is about half
// of the default send buffer.
const stallSlots = 48

// noteRefusal records that the kernel has left packets in the ring.
func (q *txQueue) noteRefusal() {
	d := &q.detour
	if !d.stall.HasBegun() || q.ring.cached-d.stallIndex >= stallSlots {
		d.stall.Begin()
		d.stallIndex = q.ring.cached
	}
}

// startDetour starts the detour if the packets that stall the ring do not fill the link.
func (q *txQueue) startDetour(fd int) error {
	if q.pool.onLoan > 0 {
		return nil
	}
	isOvertaken, err := q.detour.stall.IsOvertaken(q.program.packetSocket.fd)
	if isOvertaken {
		err = q.openDetour()
	}
	if err != nil {
		q.detour.cause.Store(&err)
	}
	if !isOvertaken || err != nil {
		return nil
	}
	err = q.emptyRing(fd)
	q.detour.isActive = !q.dirty
	return err
}

func (q *txQueue) openDetour() error {
	if q.detour.queue.Load() != nil {
		return nil
	}
	fd, err := afpacket.OpenSenderBeside(q.program.packetSocket.fd)
	if err != nil {
		return err
	}
	queue := newGSOQueue(q.common, fd)
	queue.Notify(q.descriptor.CallNotify)
	q.detour.queue.Store(queue)
	return nil
}

// emptyRing makes the kernel take all packets of the ring, regardless of the send buffer. They cannot be
// taken back, and some may be for other peers. The number of chunks limits the kernel's memory for them.
func (q *txQueue) emptyRing(fd int) error {
	doubled, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
	if err == nil {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, math.MaxInt32/2)
	}
	if err != nil {
		err = fmt.Errorf("enlarging the send buffer needs the capability CAP_NET_ADMIN: %w", err)
		q.detour.cause.Store(&err)
		return nil
	}
	defer unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, doubled/2)
	return q.transmit(fd)
}

// allocDetour is Alloc during a detour.
func (q *txQueue) allocDetour(fs []hal.Frame, size int) (int, error) {
	n, err := q.detour.queue.Load().Alloc(fs, size)
	q.noteDetourResult(n == 0)
	return n, err
}

// sendDetour is Tx during a detour.
func (q *txQueue) sendDetour(fs []hal.Frame) (int, error) {
	n, err := q.detour.queue.Load().Tx(fs)
	q.noteDetourResult(n < len(fs))
	return n, err
}

// noteDetourResult makes Pending return when to try a full detour again, because the sleeper does not
// have its descriptor.
func (q *txQueue) noteDetourResult(isFull bool) {
	if !isFull {
		return
	}
	q.detour.hasRefused = true
	if q.allocBackoff.expired() {
		q.allocBackoff.start()
	}
}

// flushDetour is Flush during a detour. It ends the detour when all packets have left the machine.
func (q *txQueue) flushDetour() error {
	d := &q.detour
	if !d.hasRefused && q.allocBackoff.expired() {
		q.allocBackoff.reset()
	}
	d.hasRefused = false
	q.reap()
	if len(q.pool.free) == len(q.pool.holders) && d.queue.Load().IsIdle() {
		d.isActive = false
	}
	return q.checkRings()
}

// addStats adds the detour's counters to the statistics of the device.
func (d *detour) addStats(s *hal.Stats) {
	s.Drops[afpacket.TxNoBufferName] += 0 // reported from the start
	s.Drops[afpacket.TxSlowPeerName] += 0
	if queue := d.queue.Load(); queue != nil {
		queue.addStats(s)
	}
}

// close closes the detour's sockets. No goroutine may use the ring any more.
func (d *detour) close() error {
	d.stall.Close()
	if queue := d.queue.Load(); queue != nil {
		return unix.Close(queue.Retire())
	}
	return nil
}

// sendWarning returns the first warning of a transmit queue about slow peers, or "".
func (d *device) sendWarning() string {
	for _, q := range d.queues {
		if cause := q.tx.detour.cause.Load(); cause != nil {
			return afpacket.StallWarning(d.name, *cause)
		}
		for _, queue := range []*gsoQueue{q.gso, q.tx.detour.queue.Load()} {
			if queue != nil && queue.Warning() != "" {
				return queue.Warning()
			}
		}
	}
	return ""
}
