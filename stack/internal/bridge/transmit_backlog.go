package bridge

import "gvisor.dev/gvisor/pkg/tcpip/stack"

// enqueue appends one of the host's own packets to the backlog, or drops it if the backlog is full.
// A dropped packet earns the shares no credit, because their packets join the backlog without a
// check of its limit.
func (t *transmitter) enqueue(pkt *stack.PacketBuffer) {
	if t.bytes+pkt.Size() > t.limit+t.limit/4 {
		t.drops.add(DropBacklogFull)
		return
	}
	t.ownBytes += int64(pkt.Size())
	t.appendBacklog(pkt.IncRef())
	t.spendCredit()
}

// appendBacklog appends pkt to the backlog, and takes over the caller's reference to it.
func (t *transmitter) appendBacklog(pkt *stack.PacketBuffer) {
	t.bytes += pkt.Size()
	if t.first > 0 && len(t.backlog) == cap(t.backlog) {
		n := copy(t.backlog, t.backlog[t.first:])
		clear(t.backlog[n:])
		t.backlog, t.first = t.backlog[:n], 0
	}
	t.backlog = append(t.backlog, pkt)
}

// flushBacklog moves packets of the backlog into frames until the device is full.
func (t *transmitter) flushBacklog() {
	for t.err == nil && t.waiting() {
		if !t.splitGSO.More() {
			pkt := t.backlog[t.first]
			t.backlog[t.first] = nil
			t.first++
			t.headRef = parcel{pkt}
			t.headSize = pkt.Size()
			isValid := t.begin(pkt)
			if !isValid {
				t.releaseHead()
				continue
			}
		}
		done := t.sendHead()
		if !done {
			break
		}
		t.releaseHead()
	}
	if t.first == len(t.backlog) {
		t.backlog, t.first = t.backlog[:0], 0
	}
}

// Backlog returns how many bytes wait for frames of the device.
func (t *transmitter) Backlog() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bytes + t.shares[shareUnpaced].bytes + t.shares[shareReplies].bytes
}

// congestedBytes is the backlog, in bytes, above which no new send should start. It is the size of
// one GSO packet.
const congestedBytes = 64 << 10

// Congested reports whether the caller should hold back new sends. This backpressure begins when
// more than congestedBytes wait for the device. It lasts until the backlog is empty, because flows
// send only while no packet waits. Packets are dropped only above the limit of the backlog.
func (t *transmitter) Congested() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.congested = t.congested || t.bytes > congestedBytes
	return t.congested
}
