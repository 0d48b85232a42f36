package offload

import (
	"encoding/binary"
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A Cutter copies a packet into the frames of a device, in a form that the device can send. If the
// device cannot cut a GSO packet, the Cutter cuts it. If it cannot finish a checksum, the Cutter
// finishes it, in the same pass over the bytes as the copy. Other packets are copied unchanged. A
// Cutter can stop after any segment, and continue when the device has free frames again.
//
// The zero Cutter is ready for Reset, and can be reused. Only one goroutine at a time may use it.
type Cutter struct {
	job  job
	meta hal.Meta // of the packets that Next writes

	rest [][]byte // pieces that are not copied yet
	cur  []byte   // the rest of the piece before them
	left int      // bytes in cur and rest

	seg segments
}

// job is what a Cutter does with its packet.
type job uint8

const (
	jobDone   job = iota
	jobCopy       // one packet, unchanged
	jobFinish     // one packet, with its checksum finished
	jobCut        // segments
)

// Reset starts a packet with metadata m, for a device with these transmit offloads. The pieces of
// packet are its bytes from the Ethernet header on. The first piece of a GSO packet contains all headers.
// The bytes must not change until the last Next; after that the Cutter does not refer to them. The
// rest of the previous packet is dropped.
//
// If the device takes the packet ([hal.Offload.Carries]), Next writes one packet with the same bytes
// and metadata. If the device only finishes checksums, Next writes segments with NeedsCsum. Otherwise
// it writes complete packets. So it does for a GSO packet in a UDP tunnel, whatever the device takes.
//
// A GSO packet must have NeedsCsum, a GSO size, and headers that agree with each other, with the
// length of the packet and with HdrLen (0 means unknown, and is filled in). Otherwise Reset returns
// ErrMeta, ErrMalformed or ErrShort, and there is no packet.
func (c *Cutter) Reset(packet [][]byte, m hal.Meta, offloads hal.Offload) error {
	c.end()
	size := 0
	for _, p := range packet {
		size += len(p)
	}
	if size == 0 {
		return ErrShort
	}
	todo := jobCopy
	switch {
	case m.GSO != hal.GSONone:
		h := &c.seg.headers // copies would deepen the stack of a handler's write
		err := h.Parse(packet[0])
		if err != nil {
			return err
		}
		c.seg.isTunnel = h.Proto == iphdr.UDP && !h.Fragment && int(m.CsumStart) > h.Payload
		if c.seg.isTunnel {
			offloads = 0
			err = c.seg.enterTunnel(packet[0], size, m)
		} else {
			err = h.checkGSOHeaders(packet[0], size, m)
		}
		if err != nil {
			return err
		}
		m.HdrLen = uint16(h.Payload)
		if !offloads.Carries(m) {
			todo = jobCut
			c.seg.reset(packet[0], m, offloads)
		}
	case !offloads.Carries(m):
		todo = jobFinish
		if int(m.CsumStart)+int(m.CsumOffset)+2 > min(size, hal.Contiguous) {
			return errCsumRange
		}
	}
	c.job, c.meta, c.left, c.rest = todo, m, size, packet
	if todo == jobCut {
		c.cur, c.rest = packet[0][m.HdrLen:], packet[1:]
		c.left -= int(m.HdrLen)
		c.meta = c.seg.meta
	}
	return nil
}

// More reports whether there is a packet for Next.
func (c *Cutter) More() bool { return c.job != jobDone }

// Len returns the length of the packet that Next will write, 0 if there is none.
func (c *Cutter) Len() int {
	if c.job == jobCut {
		return c.seg.headLen + min(c.seg.size, c.left)
	}
	return c.left
}

// Next writes the next packet to the chain dst and sets dst[0].Meta. dst must have exactly Len
// bytes in all, and the first min(Len, hal.Contiguous) of them in its first frame, as
// [hal.TxQueue.Alloc] returns them. Next panics for any other chain, and if More is false.
func (c *Cutter) Next(dst []hal.Frame) {
	n := c.Len()
	if n == 0 || hal.PacketLen(dst) != n || len(dst[0].Data) < min(n, hal.Contiguous) {
		panic(fmt.Sprintf("offload: Next with a chain of %d bytes for a packet of %d", hal.PacketLen(dst), n))
	}
	to := target{frames: dst}
	meta := c.meta
	switch c.job {
	case jobCopy:
		c.move(&to, n, nil)
	case jobFinish:
		var s Sum
		c.move(&to, int(meta.CsumStart), nil)
		c.move(&to, n-int(meta.CsumStart), &s)
		putCsum(dst[0].Data[meta.CsumStart+meta.CsumOffset:], s, meta.CsumOffset == udpCsum)
		meta = hal.Meta{}
	case jobCut:
		g := &c.seg
		n -= g.headLen
		to.at = copy(dst[0].Data, g.head[:g.headLen])
		s := g.base
		if meta.NeedsCsum {
			c.move(&to, n, nil)
		} else {
			c.move(&to, n, &s)
		}
		g.finish(dst[0].Data, n, s, c.left == 0)
		if g.isTunnel {
			g.finishOuter(dst)
		}
	}
	dst[0].Meta = meta
	if c.left == 0 {
		c.end()
	}
}

// end drops the packet and its memory.
func (c *Cutter) end() { c.job, c.rest, c.cur, c.left = jobDone, nil, nil, 0 }

// target is a position in the chain that is written.
type target struct {
	frames []hal.Frame
	at     int // in frames[0]
}

// move copies the next n bytes of the packet, and adds them to s unless that is nil. Both sides
// must have n bytes.
func (c *Cutter) move(to *target, n int, s *Sum) {
	c.left -= n
	for n > 0 {
		for len(c.cur) == 0 {
			c.cur, c.rest = c.rest[0], c.rest[1:]
		}
		for to.at == len(to.frames[0].Data) {
			to.frames, to.at = to.frames[1:], 0
		}
		dst := to.frames[0].Data[to.at:]
		k := min(n, len(dst), len(c.cur))
		if s != nil {
			s.AddCopy(dst[:k], c.cur[:k])
		} else {
			copy(dst[:k], c.cur[:k])
		}
		c.cur = c.cur[k:]
		to.at += k
		n -= k
	}
}

// Frames appends the data of each frame of a chain to buf, as Reset needs it, and returns buf. Pass
// buf[:0] to reuse a buffer.
func Frames(chain []hal.Frame, buf [][]byte) [][]byte {
	for i := range chain {
		buf = append(buf, chain[i].Data)
	}
	return buf
}

// checkGSOHeaders checks the headers of a GSO packet of size bytes against its metadata.
func (h *Headers) checkGSOHeaders(first []byte, size int, m hal.Meta) error {
	version, proto, field := h.Version, uint8(iphdr.TCP), uint16(tcpCsum)
	switch m.GSO {
	case hal.GSOTCP4:
		version = 4
	case hal.GSOTCP6:
		version = 6
	case hal.GSOUDP:
		proto, field = iphdr.UDP, udpCsum
	default:
		return errGSOType
	}
	switch {
	case h.Version == 0 || h.Version != version || h.Proto != proto || h.Fragment:
		return errGSOType
	case m.GSOSize == 0:
		return errGSOSize
	case !m.NeedsCsum || int(m.CsumStart) != h.L4 || m.CsumOffset != field:
		return errGSOCsum
	case m.HdrLen != 0 && int(m.HdrLen) != h.Payload:
		return errGSOHdrLen
	case h.Payload > hal.Contiguous:
		return errGSOHeaders
	case !h.isWhole(first, size):
		return errGSOLength
	case h.TCPFlags&tcpSYN != 0 && size-h.Payload > int(m.GSOSize):
		return errGSOSyn // a SYN uses a sequence number, so those of the other segments would be wrong
	}
	return nil
}

// isWhole reports whether the lengths in the headers are those of a packet of size bytes.
func (h *Headers) isWhole(first []byte, size int) bool {
	return size == h.Total && (h.Proto != iphdr.UDP || h.L4+int(binary.BigEndian.Uint16(first[h.L4+4:])) == size)
}
