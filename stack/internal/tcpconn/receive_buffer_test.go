package tcpconn

import (
	"math"
	"testing"
)

// The sender of a bulk transfer waits for ACKs, so only the ACK of a request may wait for the application.
func TestOnlyALongRequestWaitsForTheResponse(t *testing.T) {
	const size = 1200
	c := newPeered(t, 1460)
	for i, step := range []struct {
		what     string
		response int // bytes that are sent before the segment arrives
		ack      uint32
		flags    Flags
		want     AckNeed
	}{
		{"the first segment", 0, 0, PSH, AckSoon},
		{"a request after a response", 10, 10, PSH, AckLater},
		{"a further segment without a response", 0, 10, PSH, AckSoon},
		{"the beginning of a longer request", 10, 20, 0, AckSoon},
		{"a segment that crosses a response", 10, 20, PSH, AckSoon},
	} {
		if step.response > 0 {
			c.send(1, step.response)
		}
		at := int64(i * size)
		s := Segment{Seq: uint32(at), Ack: step.ack, Flags: ACK | step.flags, Window: math.MaxUint16, Len: size, Payload: [][]byte{bytesAt(at, size)}}
		c.Receive(&s, nil, c.now)
		if got := c.AckNeed(); got != step.want {
			t.Errorf("%s: the need is %d, want %d", step.what, got, step.want)
		}
		c.NextAck(new(Segment), c.now)
	}
}

// A GRO packet stands for several segments, so its ACK must not wait even if the packet is a request.
func TestRequestOfSeveralSegmentsIsAcknowledged(t *testing.T) {
	const size = 2 * 1460
	c := newPeered(t, 1460)
	c.send(1, 10)
	s := Segment{Ack: 10, Flags: ACK | PSH, Window: math.MaxUint16, Len: size, Payload: [][]byte{bytesAt(0, size)}}
	c.Receive(&s, nil, c.now)
	if got := c.AckNeed(); got != AckSoon {
		t.Errorf("the need is %d, want %d", got, AckSoon)
	}
}
