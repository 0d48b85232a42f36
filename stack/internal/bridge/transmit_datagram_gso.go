package bridge

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An openPacket is the last frame that waits for the doorbell, while further datagrams may join it
// as segments of a GSO packet. The frame is a valid packet after each datagram, so nothing has to
// finish it.
type openPacket struct {
	envelope
	frames    int // len(transmitter.out) while the packet is the last one; 0: no packet is open
	size      int // the length of each datagram's payload
	datagrams int
}

const (
	// A GSO packet has at most maxGSODatagrams datagrams (Linux's UDP_MAX_SEGMENTS), and
	// maxGSOBytes bytes of payload.
	maxGSODatagrams = 64
	maxGSOBytes     = 65000

	// Once maxJoinedBytes have joined GSO packets, the doorbell rings before the next packet begins.
	// A burst of full GSO packets would be megabytes, all of which could find the device full.
	maxJoinedBytes = 96 << 10
)

// openLast lets later datagrams join the last frame, whose datagram has size bytes of payload. It
// does nothing if the device cannot take a UDP GSO packet in one frame. It also does nothing while
// the device is full, so that the number of frames that the device lends bounds the queued bytes.
func (t *transmitter) openLast(e *envelope, size int) {
	if t.offloads&hal.USO != 0 && t.maxChain == 1 && t.err == nil && !t.refused {
		o := &t.open // a literal would enlarge the frame of SendNext
		o.envelope, o.frames, o.size, o.datagrams = *e, len(t.out), size, 1
	}
}

// join appends a datagram with size bytes of payload to the open packet. It returns false if the
// packet is no longer the last, or if the datagram has other headers or another size than the
// packet's segments.
//
// GSO would allow a shorter last segment. But a router drops the whole packet if its segments
// exceed the path MTU, so a datagram that fits would be lost with the MTU probe before it.
func (t *transmitter) join(e *envelope, bufs [][]byte, size int) bool {
	o := &t.open
	if o.frames != len(t.out) || size == 0 || size != o.size || o.envelope != *e || t.waiting() {
		return false
	}
	f := &t.out[o.frames-1]
	l4 := e.hop.headers.l4()
	headers := l4 + header.UDPMinimumSize
	longest := min(headers+min(maxGSODatagrams*o.size, maxGSOBytes), t.maxGSO)
	if len(f.Data)+size > longest {
		return false
	}
	if o.datagrams == 1 {
		enlarged := t.enlarge(f, longest)
		if !enlarged {
			return false
		}
	}
	for _, b := range bufs {
		f.Data = append(f.Data, b...) // within the frame's capacity
	}
	pseudo := e.writeHeaders(f.Data, len(f.Data)-headers)
	binary.BigEndian.PutUint16(f.Data[l4+udpChecksum:], pseudo.Fold())
	f.Meta = hal.Meta{
		NeedsCsum:  true,
		CsumStart:  uint16(l4),
		CsumOffset: udpChecksum,
		GSO:        hal.GSOUDP,
		GSOSize:    uint16(o.size),
		HdrLen:     uint16(headers),
	}
	o.datagrams++
	if o.datagrams == maxGSODatagrams {
		o.frames = 0
	}
	t.joined += size
	return true
}

// enlarge moves the packet of f into a new frame with room for size bytes. It returns false if the
// device has no such frame. A packet begins in a frame of its own size, because most datagrams are
// not joined, and a GSO buffer takes 64 KiB.
func (t *transmitter) enlarge(f *hal.Frame, size int) bool {
	fs := t.spare[:]
	n, _ := t.queue.Alloc(fs, size) // after an error, the caller's next Alloc fails too
	if n == 0 {
		return false
	}
	fs[0].Data = append(fs[0].Data[:0], f.Data...)
	*f, fs[0] = fs[0], *f
	t.queue.Release(fs)
	return true
}
