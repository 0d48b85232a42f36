//go:build unix

package gateway

import (
	"io"
	"net"
	"os"
	"syscall"
)

// readerOf returns a function that reads from c once, into a buffer of the pool. For a socket of the machine it takes
// the buffer only when bytes have arrived, so an idle connection holds none.
func readerOf(c net.Conn) func() (b *buffer, n int, err error) {
	var raw syscall.RawConn
	var end error          // what a read of 0 bytes means
	switch c := c.(type) { // not by an interface: a type that embeds one of these may have its own Read
	case *net.TCPConn:
		raw, _ = c.SyscallConn()
		end = io.EOF
	case *net.UDPConn:
		raw, _ = c.SyscallConn()
	}
	if raw == nil {
		return plainReaderOf(c)
	}
	var b *buffer
	var n int
	var errno error
	try := func(fd uintptr) (done bool) {
		b = buffers.Get().(*buffer)
		for errno = syscall.EINTR; errno == syscall.EINTR; {
			n, errno = syscall.Read(int(fd), b[:])
		}
		if errno != nil {
			buffers.Put(b)
			b = nil
		}
		return errno != syscall.EAGAIN
	}
	return func() (*buffer, int, error) {
		switch err := raw.Read(try); {
		case err != nil:
			return nil, 0, err
		case errno != nil:
			return nil, 0, &net.OpError{Op: "read", Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError("read", errno)}
		case n == 0:
			return b, 0, end
		}
		return b, n, nil
	}
}
