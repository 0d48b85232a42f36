package tuntap

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/iplink"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
)

// TxQueue writes each packet from the buffer that Alloc lent, with the
// virtio-net header before the packet, or from the sender's memory.
type TxQueue struct {
	devqueue.TxQueue
	format  *Format
	answers *answers
	unread  *unread
	vectors []unix.Iovec // of the parcel that is being sent
}

// Results of send for a packet that is not written.
var (
	errDropped  = errors.New("dropped")  // it cannot be sent, for a known reason
	errResolved = errors.New("resolved") // it is ARP or NDP, which a TUN handles itself
)

// Tx implements [hal.TxQueue]. Packets sent while the interface is down are dropped and
// counted, as on an unplugged cable. That is no error. The queue is also full while Rx has to catch
// up: see [unread].
func (q *TxQueue) Tx(fs []hal.Frame) (int, error) {
	defer q.answers.announce()
	fd := q.Lock()
	defer q.Unlock()
	if fd < 0 {
		return 0, hal.ErrClosed
	}
	i := 0
	for i < len(fs) && q.unread.admit(fd) {
		why, err := q.send(fd, &fs[i])
		switch err {
		case nil:
			q.Count(1, q.Len(&fs[i]))
			fallthrough
		case errResolved:
			q.Free(fs[i : i+1])
			i++
		case errDropped:
			i += q.Drop(fs[i:], why)
		case unix.EAGAIN:
			return i, nil
		default:
			return i, q.format.ioError("write to", err)
		}
	}
	return i, nil
}

// send writes one packet. With errDropped it returns the reason.
func (q *TxQueue) send(fd int, f *hal.Frame) (devqueue.Drop, error) {
	if why, ok := q.Check(f, q.format.maxFrame()); !ok {
		return why, errDropped
	}
	if ethernet := q.format.Ethernet; ethernet != nil {
		if why, ok := iplink.Accept(f.Data); !ok {
			return why, errDropped
		}
		if iplink.IsResolution(f.Data) {
			if answer := ethernet.Answer(f.Data); answer != nil && !q.answers.add(answer) {
				return txNoMemory, errDropped
			}
			return 0, errResolved
		}
	}
	var err error
	if pieces := q.Pieces(f); pieces != nil {
		err = q.writePieces(fd, pieces)
	} else {
		err = q.write(fd, q.Bytes(f))
	}
	switch err {
	case unix.EIO:
		return devqueue.TxLinkDown, errDropped
	case unix.EINVAL:
		return devqueue.TxRejected, errDropped
	case unix.EMSGSIZE: // from a socket that stands in for the interface
		return devqueue.TxTooLong, errDropped
	case unix.ENOMEM, unix.ENOBUFS:
		return txNoMemory, errDropped
	}
	return 0, err
}

// writePieces writes the result of Pieces.
func (q *TxQueue) writePieces(fd int, pieces [][]byte) error {
	if q.format.Ethernet != nil {
		first := 0
		if q.format.Header > 0 {
			shiftOffsets(pieces[0], -hal.EthernetHeaderLen)
			first = 1
		}
		pieces[first] = pieces[first][hal.EthernetHeaderLen:]
	}
	q.vectors = devqueue.AppendIovecs(q.vectors[:0], pieces)
	_, err := uninterrupted(rawcall.Writev, fd, q.vectors)
	clear(q.vectors)
	return err
}

// write writes the result of Bytes.
func (q *TxQueue) write(fd int, b []byte) error {
	if q.format.Ethernet == nil {
		_, err := uninterrupted(rawcall.Write, fd, b)
		return err
	}
	// The virtio-net header moves into the place of the Ethernet header, which saves a writev.
	// The frame must be restored, because the caller retries it if the descriptor is full.
	virtio, ethernet := b[:q.format.Header], (*[hal.EthernetHeaderLen]byte)(b[q.format.Header:])
	was := *ethernet
	shiftOffsets(virtio, -hal.EthernetHeaderLen)
	b = b[hal.EthernetHeaderLen:]
	copy(b, virtio)
	_, err := uninterrupted(rawcall.Write, fd, b)
	*ethernet = was
	return err
}
