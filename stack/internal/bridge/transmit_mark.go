package bridge

import "github.com/ringtail-net/ringtail/hal"

// A Mark is a position in the order of a bridge's transmitted packets. It lets a sender find out
// how far its packets have got, although frames have no owner.
type Mark struct {
	frames uint64 // the value of transmitter.accepted when the device has the last packet
	bytes  uint64 // the bytes that a meteredQueue had accepted; 0: the device's queue is ignored
}

// A Stage is where the last packet before a [Mark] is.
type Stage uint8

// The stages of a packet.
const (
	Sent     Stage = iota // it waits for no more than the doorbell, as far as the Mark can tell
	InBridge              // it waits until the device is writable
	InDevice              // it is in the device's queue, and no event will report that it has left
)

// A meteredQueue is a transmit queue that can report how far it has got. Packet sockets do.
type meteredQueue interface {
	// Progress returns how many bytes Tx has accepted, and about how many of them are unsent.
	Progress() (accepted, unsent uint64)
}

// Mark returns the position behind the packets that were written so far. With inDevice, the mark
// also follows them through the device's queue, if the device can report on that. This rings the
// doorbell.
func (t *transmitter) Mark(inDevice bool) Mark {
	t.mu.Lock()
	defer t.mu.Unlock()
	var m Mark
	if inDevice && !t.closed {
		t.sendFrames()
		if q, ok := hal.As[meteredQueue](t.queue); ok {
			m.bytes, _ = q.Progress()
		}
	}
	// A packet of the backlog counts as one frame. If it needs more, the mark is passed early.
	m.frames = t.accepted + uint64(len(t.out)+len(t.backlog)-t.first)
	if t.splitGSO.More() {
		m.frames++
	}
	return m
}

// StageOf returns where the last packet before a mark is.
func (t *transmitter) StageOf(m Mark) Stage {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil || t.closed {
		return Sent
	}
	isFull := t.refused || t.waiting()
	if isFull && t.accepted < m.frames {
		return InBridge
	}
	if m.bytes == 0 {
		return Sent
	}
	q, _ := hal.As[meteredQueue](t.queue)
	if accepted, unsent := q.Progress(); accepted < m.bytes+unsent {
		return InDevice
	}
	return Sent
}
