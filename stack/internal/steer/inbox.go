package steer

import (
	"math"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/fifo"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
)

// This file carries frames and packets from one core to another. The frames of a burst travel as
// one batch, so they share a lock and a wake-up, and the receiving core reads them from adjacent
// memory.

const (
	// maxInbox is how many packets may wait for a core. A device's queue holds about as many.
	maxInbox = 2048

	// fullBatch is how many bytes of frames end a batch. It limits the memory that a reused batch
	// keeps.
	fullBatch = 16 << 10
)

// DropInboxFull is the reason under which packets are counted that find the inbox full.
const DropInboxFull = "core-backlog"

// A batch is what one core passes to another at a time: frames, which may be followed by a packet
// that has passed the IP layer.
type batch struct {
	frames       []passedFrame
	data         []byte // the memory of the frames
	hasDatagrams bool   // a frame is a unicast datagram for a socket of the receiving core

	packet iplayer.Arrival // zero if the batch has only frames
	search search          // of packet
}

// A passedFrame is a copy of a received packet.
type passedFrame struct {
	data []byte
	meta hal.Meta
	link int32 // the index of the interface
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// len returns the number of frames and packets.
func (b *batch) len() int {
	if b.packet.PacketBuffer != nil {
		return len(b.frames) + 1
	}
	return len(b.frames)
}

func (b *batch) free() {
	b.packet.Release()
	*b = batch{frames: b.frames[:0], data: b.data[:0]}
	batches.Put(b)
}

// An outbox holds the batches that a core is filling.
type outbox struct {
	// mu is needed only with the barrier, where several goroutines pass segments while the turn
	// waits for them.
	mu      sync.Mutex
	batches []*batch // by receiving core; nil if there is none
	cores   uint64   // a bit for each core that has a batch
}

// batchFor returns the batch that the core is filling for another core.
func (o *outbox) batchFor(core int) *batch {
	if o.batches[core] == nil {
		o.batches[core] = batches.Get().(*batch)
		o.cores |= 1 << core
	}
	return o.batches[core]
}

// take removes the batch for a core.
func (o *outbox) take(core int) *batch {
	b := o.batches[core]
	o.batches[core] = nil
	o.cores &^= 1 << core
	return b
}

// An inbox holds the batches that other cores have passed to a core. No other lock is taken while
// mu is held.
type inbox struct {
	mu      sync.Mutex
	waiting fifo.Queue[*batch]
	packets atomic.Int64 // the sum of the batches' lengths; written only under mu
	closed  bool
	taken   []*batch // the memory for the result of take; used only within the turn
}

// add appends a batch unless it does not fit, or the inbox is closed.
func (in *inbox) add(b *batch) (added, wasEmpty bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	waiting := in.packets.Load()
	if int(waiting)+b.len() > maxInbox || in.closed {
		return false, false
	}
	in.packets.Add(int64(b.len()))
	in.waiting.Push(b)
	return true, waiting == 0
}

// take removes the oldest batches, until it has limit packets or more. It also reports whether
// batches are left. The result is valid until the next call.
func (in *inbox) take(limit int) (_ []*batch, more bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.taken = in.taken[:0]
	packets := 0
	for _, b := range in.waiting.Items() {
		if packets >= limit {
			break
		}
		packets += b.len()
		in.taken = append(in.taken, b)
	}
	in.waiting.Drop(len(in.taken))
	return in.taken, in.packets.Add(-int64(packets)) > 0
}

// passFrame copies a packet that an interface has received into the batch for another core. See
// [Member.Flush]. isDatagram is true for a unicast datagram that goes to its socket.
func (m *Member) passFrame(to, link int, chain []hal.Frame, isDatagram bool) {
	b := m.outbox.batchFor(to)
	start := len(b.data)
	for i := range chain {
		b.data = append(b.data, chain[i].Data...)
	}
	f := passedFrame{data: b.data[start:len(b.data):len(b.data)], meta: chain[0].Meta, link: int32(link)}
	if isDatagram {
		b.hasDatagrams = true
		f.meta.CsumValid = true // this core has verified the checksum
	}
	b.frames = append(b.frames, f)
	if len(b.data) >= fullBatch {
		m.send(to)
	}
}

// passPacket passes a packet to another core at once, behind the frames that were passed earlier.
// It may be called outside a turn that receives, and with locks of gVisor held.
func (m *Member) passPacket(to int, p iplayer.Arrival, v search) {
	p.Keep()
	m.outbox.mu.Lock()
	defer m.outbox.mu.Unlock()
	b := m.outbox.batchFor(to)
	b.packet = p
	b.search = v
	m.send(to)
}

// Flush passes the frames that the core's bridges have received for other cores. Call it after
// the bridges have received.
func (m *Member) Flush() {
	for m.outbox.cores != 0 {
		m.send(bits.TrailingZeros64(m.outbox.cores))
	}
}

// send moves a batch from the outbox into the inbox of its core.
func (m *Member) send(to int) {
	b := m.outbox.take(to)
	other := m.group.members[to]
	m.passed.Add(uint64(b.len()))
	added, wasEmpty := other.inbox.add(b)
	if !added {
		m.drop(b)
	} else if wasEmpty {
		other.core.Wake()
	}
}

// drop counts and frees a batch that has found the inbox full. Its packet counts for the first
// interface, because it may not come from a device.
func (m *Member) drop(b *batch) {
	for i := range b.frames {
		m.links[b.frames[i].link].bridge.Drop(DropInboxFull)
	}
	if b.packet.PacketBuffer != nil && len(m.links) > 0 {
		m.links[0].bridge.Drop(DropInboxFull)
	}
	b.free()
}

// HasWaiting reports whether packets from other cores wait for Drain.
func (m *Member) HasWaiting() bool { return m.inbox.packets.Load() > 0 }

// Drain processes the packets that other cores have passed to this core, until it has processed
// limit packets. The last batch may exceed the limit. If Drain returns true, packets are left, and
// the caller must call it again without waiting for [Core].Wake.
func (m *Member) Drain(limit int) (more bool) {
	taken, more := m.inbox.take(limit)
	for _, b := range taken {
		m.receiveFrames(b)
		if b.packet.PacketBuffer != nil {
			m.deliverPassed(b.packet, b.search)
		}
		b.free()
	}
	clear(taken)
	return more
}

// receiveFrames processes the frames of a batch as if the core's own queues had received them.
func (m *Member) receiveFrames(b *batch) {
	if b.hasDatagrams {
		m.awaitsOthers.Store(true)
	}
	m.inCopy = true
	for i := range b.frames {
		f := &b.frames[i]
		m.burst = append(m.burst, hal.Frame{Data: f.data, Meta: f.meta})
		if i+1 < len(b.frames) && b.frames[i+1].link == f.link {
			continue
		}
		if l := &m.links[f.link]; !l.failed {
			l.bridge.ReceiveFrames(m.burst)
		}
		clear(m.burst)
		m.burst = m.burst[:0]
	}
	m.inCopy = false
}

// Close drops the packets that wait for the core, and all packets that are passed to it later.
func (m *Member) Close() {
	m.closed = true
	m.inbox.mu.Lock()
	m.inbox.closed = true
	m.inbox.mu.Unlock()
	taken, _ := m.inbox.take(math.MaxInt)
	for _, b := range taken {
		b.free()
	}
	clear(taken)
}
