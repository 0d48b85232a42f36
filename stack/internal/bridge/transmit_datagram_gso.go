package bridge

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An openPacket is the last frame that waits for the doorbell, while further datagrams may join it as segments of a GSO
// packet. The frame is a valid packet after each datagram, so nothing has to finish it.
type openPacket struct {
	envelope
	frames    int // len(transmitter.out) while the packet is the last one; 0: there is no open packet
	size      int // of each datagram's payload
	datagrams int
}

// A GSO packet has at most maxGSODatagrams datagrams (Linux's UDP_MAX_SEGMENTS), and maxGSOBytes bytes of payload.
const (
	maxGSODatagrams = 64
	maxGSOBytes     = 65000
)

// Once maxJoinedBytes have joined GSO packets, the doorbell rings before the next packet begins. A
// burst of full GSO packets would be megabytes, all of which could find the device full.
const maxJoinedBytes = 96 << 10

// openLast lets later datagrams join the last frame, which has a datagram with size bytes of payload. It does nothing if the
// device does not take a GSO packet of UDP in one frame, or is full: the few frames that it lends then bound the queued bytes.
func (t *transmitter) openLast(e *envelope, size int) {
	if t.offloads&hal.USO != 0 && t.maxChain == 1 && t.err == nil && !t.refused {
		t.open = openPacket{envelope: *e, frames: len(t.out), size: size, datagrams: 1}
	}
}

// join appends a datagram with size bytes of payload to the open packet. It returns false if there is no open packet, or if the
// datagram cannot be its next segment: all segments have the same headers and the same size.
//
// GSO would allow a shorter last segment. But a router drops the whole packet if its segments exceed
// the path MTU, so a datagram that fits would be lost with the MTU probe before it.
func (t *transmitter) join(e *envelope, bufs [][]byte, size int) bool {
	o := &t.open
	if o.frames == 0 || o.frames != len(t.out) || size == 0 || size != o.size || o.envelope != *e || t.waiting() {
		return false
	}
	f, l4 := &t.out[o.frames-1], e.route.l4
	headers := l4 + header.UDPMinimumSize
	longest := min(headers+min(maxGSODatagrams*o.size, maxGSOBytes), t.maxGSO)
	if len(f.Data)+size > longest || o.datagrams == 1 && !t.enlarge(f, longest) {
		return false
	}
	for _, b := range bufs {
		f.Data = append(f.Data, b...) // within the frame's capacity
	}
	pseudo := e.writeHeaders(f.Data, len(f.Data)-headers)
	binary.BigEndian.PutUint16(f.Data[l4+udpChecksum:], pseudo.Fold())
	f.Meta = hal.Meta{NeedsCsum: true, CsumStart: uint16(l4), CsumOffset: udpChecksum, GSO: hal.GSOUDP, GSOSize: uint16(o.size), HdrLen: uint16(headers)}
	o.datagrams++
	if o.datagrams == maxGSODatagrams {
		o.frames = 0
	}
	t.joined += size
	return true
}

// enlarge moves the packet of f into a new frame with room for size bytes, and returns false if the device has no such frame. A
// packet begins in a frame of its own size, because most datagrams are not joined, and a GSO buffer takes 64 KiB.
func (t *transmitter) enlarge(f *hal.Frame, size int) bool {
	fs := t.spare[:]
	if n, _ := t.queue.Alloc(fs, size); n == 0 { // the caller's next Alloc gets the error again
		return false
	}
	fs[0].Data = append(fs[0].Data[:0], f.Data...)
	*f, fs[0] = fs[0], *f
	t.queue.Release(fs)
	return true
}
