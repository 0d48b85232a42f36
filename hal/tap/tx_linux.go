package tap

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
)

// txQueue writes one packet a system call: from the buffer that Alloc lent, with the
// virtio-net header before the packet, or from the sender's memory.
type txQueue struct {
	*format
	devqueue.TxQueue
	vectors []unix.Iovec // of the parcel that is being sent
}

// errDropped means that a packet cannot be sent, for a known reason.
var errDropped = errors.New("dropped")

// Tx implements [hal.TxQueue]. Packets sent while the interface is down are dropped and
// counted, as on an unplugged cable. That is no error.
func (q *txQueue) Tx(fs []hal.Frame) (int, error) {
	fd := q.Lock()
	defer q.Unlock()
	if fd < 0 {
		return 0, hal.ErrClosed
	}
	packets, bytes, i := 0, 0, 0
	defer func() { q.Count(packets, bytes) }()
	for i < len(fs) {
		why, err := q.send(fd, &fs[i])
		switch err {
		case nil:
			packets++
			bytes += q.Len(&fs[i])
			q.Free(fs[i : i+1])
			i++
		case errDropped:
			i += q.Drop(fs[i:], why)
		case unix.EAGAIN:
			return i, nil
		default:
			return i, q.ioError("write to", err)
		}
	}
	return i, nil
}

// send writes one packet. With errDropped it returns the reason.
func (q *txQueue) send(fd int, f *hal.Frame) (devqueue.Drop, error) {
	if why, ok := q.Check(f, q.maxPacket()); !ok {
		return why, errDropped
	}
	var err error
	if pieces := q.Pieces(f); pieces != nil {
		q.vectors = devqueue.AppendIovecs(q.vectors[:0], pieces)
		_, err = uninterrupted(rawcall.Writev, fd, q.vectors)
		clear(q.vectors)
	} else {
		_, err = uninterrupted(rawcall.Write, fd, q.Bytes(f))
	}
	switch err {
	case unix.EIO:
		return devqueue.TxLinkDown, errDropped
	case unix.EINVAL:
		return devqueue.TxRejected, errDropped
	case unix.ENOMEM, unix.ENOBUFS:
		return txNoMemory, errDropped
	}
	return 0, err
}
