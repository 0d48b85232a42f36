package bridge

import "gvisor.dev/gvisor/pkg/tcpip/stack"

// forwardedQueue holds the forwarded packets that wait for the device. Nothing slows their senders down, so in the backlog
// they would keep it from ever being empty, and the host's own connections wait for that. Instead they use the frames that
// the host leaves free. While the host's own packets wait too, as many bytes of forwarded packets join the backlog, so
// that neither kind starves.
type forwardedQueue struct {
	packets []*stack.PacketBuffer // in order of arrival
	bytes   int
	credit  int // bytes that may join the backlog
}

// pop removes the first packet. The caller gets its reference.
func (q *forwardedQueue) pop() *stack.PacketBuffer {
	pkt := q.packets[0]
	q.packets[0], q.packets, q.bytes = nil, q.packets[1:], q.bytes-pkt.Size()
	if len(q.packets) == 0 {
		*q = forwardedQueue{}
	}
	return pkt
}

// forward sends a forwarded packet, queues it, or drops it if the queue is full.
func (br *Bridge) forward(pkt *stack.PacketBuffer) {
	t, q := &br.tx, &br.tx.forwarded
	switch {
	case len(q.packets) == 0 && br.sendIfFree(pkt):
	case t.bytes+q.bytes+pkt.Size() > t.limit:
		br.drops.add("tx-backlog-full")
	default:
		q.packets, q.bytes = append(q.packets, pkt.IncRef()), q.bytes+pkt.Size()
	}
}

// sendIfFree sends a forwarded packet, unless it would have to wait. Such a packet is never a GSO packet, so it is sent
// whole or not at all. sendIfFree also returns true if it has dropped the packet.
func (br *Bridge) sendIfFree(pkt *stack.PacketBuffer) bool {
	t := &br.tx
	if t.waiting() {
		return false
	}
	if !t.begin(br, pkt) || br.sendHead() {
		return true
	}
	t.discardHead()
	return false
}

// flushForwarded sends forwarded packets while the device has free frames.
func (br *Bridge) flushForwarded() {
	for q := &br.tx.forwarded; len(q.packets) > 0 && br.tx.err == nil && br.sendIfFree(q.packets[0]); {
		q.pop().DecRef()
	}
}

// shareBacklog moves forwarded packets to the backlog, behind size bytes of the host that have begun to wait.
func (t *transmitter) shareBacklog(size int) {
	q := &t.forwarded
	if len(q.packets) == 0 {
		return
	}
	for q.credit += size; len(q.packets) > 0 && q.packets[0].Size() <= q.credit; {
		q.credit -= q.packets[0].Size()
		t.appendBacklog(q.pop())
	}
}
