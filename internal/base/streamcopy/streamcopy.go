// Package streamcopy copies from a byte stream that needs a buffer to wait, such as a TLS connection or
// that of a proxy protocol. A relay has thousands of them, and most are idle. So unlike [io.Copy], [Copy]
// waits with a small buffer, and takes a large one only while more data is likely to be there.
//
// Ask [IsStream] first, because the small buffer would truncate the messages of any other reader.
package streamcopy

import (
	"io"
	"net"
	"sync"
)

// waitSize is the size of a read that will probably wait. It is no power of two, because messages of such
// lengths are common, and one that just fills the buffer looks as if more followed.
const waitSize = 4000

// tlsRecord is the most that one read of a TLS connection returns (RFC 8446, section 5.1).
const tlsRecord = 16 << 10

// After a full record the next one usually follows, and reading it in one piece saves a write. But the
// stream may also stay silent for hours. So only a stream that has carried bulkBytes makes that guess,
// and with a buffer that is little larger than a record.
const bulkBytes = 256 << 10

const recordSize, largeSize = 18 << 10, 64 << 10

var recordBuffers, largeBuffers = poolOf(recordSize), poolOf(largeSize)

func poolOf(size int) *sync.Pool {
	return &sync.Pool{New: func() any { return new(make([]byte, size)) }}
}

// IsStream reports whether r is known to be a byte stream: a connection that can be half-closed, and
// whose address isn't one for messages. A TCP address alone proves nothing. Adapters for WebSocket have
// one, and many of them drop the part of a message that doesn't fit into the buffer of a read.
func IsStream(r io.Reader) bool {
	c, ok := r.(interface {
		CloseWrite() error
		LocalAddr() net.Addr
	})
	if !ok {
		return false
	}
	switch a := c.LocalAddr().(type) {
	case *net.UDPAddr:
		return false
	case *net.UnixAddr:
		return a != nil && a.Net == "unix"
	}
	return true
}

// Copy copies from r to w until EOF, which is no error, and returns how many bytes w has accepted.
func Copy(w io.Writer, r io.Reader) (written int64, err error) {
	small := make([]byte, waitSize)
	filled, burst := false, 0 // burst counts the bytes since the last read that has left room in its buffer
	for err == nil {
		var pool *sync.Pool
		if filled {
			pool = largeBuffers
		} else {
			if burst == tlsRecord && written >= bulkBytes {
				pool = recordBuffers
			}
			burst = 0
		}
		b := &small
		if pool != nil {
			b = pool.Get().(*[]byte)
		}
		var n int
		n, err = r.Read(*b)
		filled, burst = n == len(*b), burst+n
		if n > 0 {
			m, failed := w.Write((*b)[:n])
			written += int64(m)
			if failed != nil {
				return written, failed
			}
		}
		if pool != nil {
			pool.Put(b)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return written, err
}
