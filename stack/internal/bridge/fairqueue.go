package bridge

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

const (
	// buckets is the number of FIFO queues in a fairQueue.
	buckets = 32

	// packetOverhead is about how many bytes gVisor allocates for a packet besides its data. A
	// limit that ignored them would let small packets use ten times as much memory.
	packetOverhead = 512

	// maxQueueDelay is how long a packet may wait in a fairQueue. It is half of TCP's initial RTO
	// (RFC 6298), so a later packet would hardly arrive before its own retransmission.
	maxQueueDelay = 500 * time.Millisecond
)

// A fairQueue holds packets in buckets, and serves the buckets in turn, one packet each. The caller
// hashes a packet's addresses to choose its bucket, so one conversation stays in order and cannot
// crowd out the others. The zero value is an empty queue.
type fairQueue struct {
	buckets [buckets]bucket
	next    int // the bucket whose turn it is

	packets   int // the number of packets in all buckets
	forwarded int // how many of these packets the host forwards
	bytes     int // the total length of the packets
}

// A bucket is a FIFO queue of packets.
type bucket struct {
	packets []queuedPacket
	memory  int // bytes, including packetOverhead
}

type queuedPacket struct {
	*stack.PacketBuffer
	queuedAt int64 // in nanoseconds, on the clock of Options.Now
}

// memory returns how many bytes the queued packets use.
func (q *fairQueue) memory() int { return q.bytes + q.packets*packetOverhead }

// push appends a packet to a bucket, and takes over the caller's reference to the packet.
func (q *fairQueue) push(index int, pkt *stack.PacketBuffer, now int64) {
	b := &q.buckets[index]
	b.packets = append(b.packets, queuedPacket{pkt, now})
	q.account(b, pkt, 1)
}

// front returns the packet that pop would return. The queue must not be empty.
func (q *fairQueue) front() *stack.PacketBuffer {
	for len(q.buckets[q.next].packets) == 0 {
		q.next = (q.next + 1) % buckets
	}
	return q.buckets[q.next].packets[0].PacketBuffer
}

// pop removes the next packet, and passes its reference to the caller. The queue must not be empty.
func (q *fairQueue) pop() *stack.PacketBuffer {
	q.front() // advances q.next to a bucket that has a packet
	b := &q.buckets[q.next]
	q.next = (q.next + 1) % buckets
	return q.removeFirst(b)
}

// trim drops the oldest packets of the longest buckets until the queue uses at most limit bytes of
// memory. It returns the number of dropped packets.
func (q *fairQueue) trim(limit int) (dropped int) {
	for q.packets > 0 && q.memory() > limit {
		longest := &q.buckets[0]
		for i := range q.buckets {
			if q.buckets[i].memory > longest.memory {
				longest = &q.buckets[i]
			}
		}
		q.removeFirst(longest).DecRef()
		dropped++
	}
	return dropped
}

// expire drops the packets that have waited for more than maxQueueDelay, and returns their number.
func (q *fairQueue) expire(now int64) (dropped int) {
	for i := range q.buckets {
		b := &q.buckets[i]
		for len(b.packets) > 0 && now-b.packets[0].queuedAt > int64(maxQueueDelay) {
			q.removeFirst(b).DecRef()
			dropped++
		}
	}
	return dropped
}

func (q *fairQueue) removeFirst(b *bucket) *stack.PacketBuffer {
	pkt := b.packets[0].PacketBuffer
	b.packets[0] = queuedPacket{}
	b.packets = b.packets[1:]
	if len(b.packets) == 0 {
		b.packets = nil // free the array that a burst has grown
	}
	q.account(b, pkt, -1)
	return pkt
}

// account updates the totals after a packet was added (n = 1) or removed (n = -1).
func (q *fairQueue) account(b *bucket, pkt *stack.PacketBuffer, n int) {
	b.memory += n * (pkt.Size() + packetOverhead)
	q.bytes += n * pkt.Size()
	q.packets += n
	if pkt.NetworkPacketInfo.IsForwardedPacket {
		q.forwarded += n
	}
}
