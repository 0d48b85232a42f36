package stack

import (
	"bytes"
	"net/netip"
	"sync"

	"github.com/ringtail-net/ringtail/api"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/waiter"
)

// A datagramQueue holds the received datagrams of the fast path for which no read was waiting. A socket has a queue only
// while the queue is not empty, so idle sockets hold no memory.
//
// The queue stands in front of the queue of gVisor's endpoint, which still receives broadcasts, multicasts and reassembled
// datagrams. Three rules make the two queues behave as one:
//
//   - While the endpoint has a datagram, it receives the following ones too. So the order is kept.
//   - The endpoint's error is reported before any datagram.
//   - The queued bytes are subtracted from the endpoint's buffer size. So both queues share the limit of api.ReadBuffer.
type datagramQueue struct {
	payloads  bytes.Buffer
	datagrams []queuedDatagram // datagrams[:first] have been read
	first     int
}

type queuedDatagram struct {
	from netip.AddrPort
	to   tcpip.Address
	size int
}

var datagramQueues = sync.Pool{New: func() any { return new(datagramQueue) }}

// push appends a datagram.
func (q *datagramQueue) push(from netip.AddrPort, to tcpip.Address, payload []byte) {
	if q.first > len(q.datagrams)/2 { // moving them only now keeps the cost linear
		q.datagrams, q.first = append(q.datagrams[:0], q.datagrams[q.first:]...), 0
	}
	q.datagrams = append(q.datagrams, queuedDatagram{from, to, len(payload)})
	q.payloads.Write(payload)
}

// front returns the oldest datagram.
func (q *datagramQueue) front() *queuedDatagram { return &q.datagrams[q.first] }

// size returns the number of queued payload bytes. A nil queue is empty.
func (q *datagramQueue) size() int {
	if q == nil {
		return 0
	}
	return q.payloads.Len()
}

// An empty datagram takes no space in the socket's buffer. It is dropped if this many datagrams are queued, so that a flood
// cannot take all memory.
const maxQueuedBeforeEmpty = 4096

// enqueue queues a datagram. It returns false if the socket's buffer is full. As in gVisor only the payload counts, and the
// last datagram may exceed the limit.
func (d *datagram) enqueue(from netip.AddrPort, to tcpip.Address, payload []byte) bool {
	if d.ep.SocketOptions().GetReceiveBufferSize() <= 0 {
		return false
	}
	if d.queue == nil {
		d.queue = datagramQueues.Get().(*datagramQueue)
	}
	if len(payload) == 0 && len(d.queue.datagrams)-d.queue.first >= maxQueuedBeforeEmpty {
		return false
	}
	d.queue.push(from, to, payload)
	d.growEndpointBuffer(-len(payload))
	return true
}

// dequeue moves the oldest queued datagram into a read. It returns false if there is none, or if an error comes first.
func (d *datagram) dequeue(op *api.Op) bool {
	q := d.queue
	if q == nil || d.endpointEvents()&waiter.EventErr != 0 {
		return false
	}
	next := q.front()
	d.fill(op, next.from, next.to, q.payloads.Next(next.size))
	d.growEndpointBuffer(next.size)
	if q.first++; q.first == len(q.datagrams) {
		q.datagrams, q.first, d.queue = q.datagrams[:0], 0, nil
		q.payloads.Reset()
		datagramQueues.Put(q)
	}
	return true
}

// discardQueue drops the queued datagrams.
func (d *datagram) discardQueue() {
	d.growEndpointBuffer(d.queue.size())
	d.queue = nil
}

// growEndpointBuffer adds n bytes to the size of the endpoint's receive buffer.
func (d *datagram) growEndpointBuffer(n int) {
	o := d.ep.SocketOptions()
	o.SetReceiveBufferSize(o.GetReceiveBufferSize()+int64(n), false)
}

// endpointEvents returns waiter.ReadableEvents if the endpoint has a datagram or is shut down for reading, and waiter.EventErr
// if it has an error. Asking the endpoint takes three locks, so it is not asked again until it has notified the socket.
func (d *datagram) endpointEvents() waiter.EventMask {
	if d.endpointIsIdle.Load() {
		return 0
	}
	d.endpointIsIdle.Store(true) // first, so that no notification of a foreign goroutine is lost
	events := d.ep.Readiness(waiter.ReadableEvents)
	if events != 0 {
		d.endpointIsIdle.Store(false)
	}
	return events
}

// hasUnread reports whether a read would return a datagram.
func (d *datagram) hasUnread() bool {
	return d.queue != nil || d.endpointEvents() == waiter.ReadableEvents
}
