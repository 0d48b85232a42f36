package gateway

import (
	"net"
	"sync"
)

// A buffer has room for any datagram, and for one GSO packet of a stream.
type buffer [64 << 10]byte

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// readEach passes the bytes of each read to w, until a read or w fails. Unlike io.Copy it passes empty datagrams.
func readEach(from net.Conn, w writerFunc) error {
	for read := readerOf(from); ; {
		b, n, err := read()
		if n > 0 || err == nil {
			if _, failed := w(b[:n]); failed != nil {
				err = failed
			}
		}
		if b != nil {
			buffers.Put(b)
		}
		if err != nil {
			return err
		}
	}
}

// plainReaderOf is readerOf for any connection. It holds a buffer while it waits.
func plainReaderOf(c net.Conn) func() (*buffer, int, error) {
	return func() (*buffer, int, error) {
		b := buffers.Get().(*buffer)
		n, err := c.Read(b[:])
		return b, n, err
	}
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(b []byte) (int, error) { return w(b) }
