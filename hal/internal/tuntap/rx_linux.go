package tuntap

import (
	"encoding/binary"
	"io"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// RxQueue lends each packet in a buffer of its own.
type RxQueue struct {
	devqueue.QueueFD
	devqueue.Counters
	format   *Format
	answers  *answers
	unread   *unread
	pool     devqueue.Pool
	rejected int // reads in a row that failed because no header can describe the packet

	// longest has room for any packet, and is nil if the pool's buffers have. Copying from it is cheaper
	// than a readv into a short buffer and a spare one.
	longest []byte
}

// maxRejected is how many rejected reads in a row count as dropped packets. After that the
// descriptor itself must be faulty.
const maxRejected = 64

// Rx implements [hal.RxQueue].
func (q *RxQueue) Rx(fs []hal.Frame) (int, error) {
	if len(fs) < 1 {
		return 0, hal.ErrShortBurst
	}
	fd := q.Lock()
	defer q.Unlock()
	if fd < 0 {
		return 0, hal.ErrClosed
	}
	n, bytes := 0, 0
	defer func() {
		q.Count(n, bytes)
		q.unread.received(n, n < len(fs))
	}()
	for n < len(fs) {
		ref, buf, ok := q.pool.Get()
		if !ok {
			break
		}
		if answer := q.answers.take(); answer != nil {
			fs[n] = hal.NewFrame(buf, 0, copy(buf, answer), uint64(ref))
			n, bytes = n+1, bytes+len(answer)
			continue
		}
		if q.longest != nil {
			buf = q.longest
		}
		got, err := q.read(fd, buf)
		if err != nil {
			q.pool.Put(ref)
			if err == unix.EINVAL && q.rejected < maxRejected {
				// The virtio-net header cannot describe this packet, and the kernel has dropped it.
				q.rejected++
				q.CountDrop(devqueue.RxBadHeader)
				break // the descriptor stays readable if there are more packets
			}
			if n > 0 || err == unix.EAGAIN || err == unix.EIO {
				break // if n > 0, the next Rx returns the error if it lasts
			}
			return 0, q.format.ioError("read from", err)
		}
		q.rejected = 0
		meta, why, ok := q.parse(buf, got)
		if !ok {
			q.pool.Put(ref)
			q.CountDrop(why)
			continue
		}
		if q.longest != nil {
			ref, buf = q.keep(ref, buf[:got])
		}
		size := got - q.format.Header
		fs[n] = hal.NewFrame(buf, q.format.Header, size, uint64(ref))
		fs[n].Meta = meta
		n, bytes = n+1, bytes+size
	}
	return n, nil
}

// read reads a packet into buf, and returns where it ends. For a TUN it leaves room for an
// Ethernet header at the start.
func (q *RxQueue) read(fd int, buf []byte) (end int, err error) {
	start := 0
	if q.format.Ethernet != nil {
		start = hal.EthernetHeaderLen
	}
	n, err := uninterrupted(rawcall.Read, fd, buf[start:])
	if n == 0 && err == nil {
		// A socket stands in for the interface. It has either an empty packet, or lost its peer.
		if hasEnded, _ := rawcall.Poll(fd, unix.POLLRDHUP); hasEnded {
			return 0, io.EOF
		}
	}
	return start + n, err
}

// keep copies a frame into the buffer ref. If that is too short, it takes a longer one, and later
// buffers are as long.
func (q *RxQueue) keep(ref int, frame []byte) (int, []byte) {
	buf := q.pool.Lent(ref)
	if len(frame) > len(buf) {
		q.pool.Put(ref)
		q.pool.Size = min(max(len(frame), 2*q.pool.Size), q.format.maxReceived())
		ref, buf, _ = q.pool.Get()
	}
	copy(buf, frame)
	return ref, buf
}

// parse checks the result of read, and returns the packet's metadata or the reason to drop it. It
// leaves the virtio-net header and a frame in buf[:got].
func (q *RxQueue) parse(buf []byte, got int) (m hal.Meta, why devqueue.Drop, ok bool) {
	header, ethernet := q.format.Header, q.format.Ethernet
	size := got - header
	switch {
	case got > q.format.maxReceived():
		return m, devqueue.RxTooLong, false
	case size < hal.EthernetHeaderLen, size == hal.EthernetHeaderLen && ethernet != nil:
		return m, devqueue.RxRunt, false
	}
	virtio, frame := buf[:header], buf[header:got]
	if ethernet != nil {
		copy(virtio, buf[hal.EthernetHeaderLen:])
		shiftOffsets(virtio, hal.EthernetHeaderLen)
		if !ethernet.PutHeader(frame) {
			return m, devqueue.RxBadHeader, false
		}
	}
	if header == 0 {
		return m, 0, true
	}
	m, err := offload.ReadVirtio(virtio, frame)
	return m, devqueue.RxBadHeader, err == nil
}

// shiftOffsets adapts a virtio-net header, which may be empty, to an Ethernet header that is added
// or removed. An offset of zero is not in use.
func shiftOffsets(virtio []byte, by int) {
	if len(virtio) == 0 {
		return
	}
	const hdrLen, csumStart = 2, 6 // VIRTIO 1.2, section 5.1.6
	for _, at := range [...]int{hdrLen, csumStart} {
		if offset := binary.LittleEndian.Uint16(virtio[at:]); offset != 0 {
			binary.LittleEndian.PutUint16(virtio[at:], offset+uint16(by))
		}
	}
}

// Release implements [hal.RxQueue].
func (q *RxQueue) Release(fs []hal.Frame) {
	if q.Closed() {
		return
	}
	for i := range fs {
		q.pool.Put(int(fs[i].Ref()))
	}
	q.answers.announce() // Rx may have lacked buffers for them
}
