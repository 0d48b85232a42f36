package server

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"syscall"
)

// This file has the calls of the service's functions, and what those may do.

// enoughOutput is the number of written bytes after which the next request waits for the client.
const enoughOutput = 32 << 10

var (
	errTooLarge = fmt.Errorf("server: a request is larger than MaxRequestBytes: %w", syscall.EMSGSIZE)
	errGoexit   = errors.New("a function of the service has called runtime.Goexit")
)

// Write adds a copy of p to the responses, which are sent after the call of Handler or OnOpen. It
// never blocks. If the responses do not fit into MaxBufferedBytes, it closes the connection and
// fails, so write a very long response inside [Conn.Go].
//
// Only the connection's own Handler and OnOpen may call Write. Elsewhere it panics.
func (c *Conn) Write(p []byte) (int, error) {
	c.checkCaller("Write")
	if !c.append(&c.out, p) {
		return 0, c.failure()
	}
	return len(p), nil
}

// AvailableBuffer returns an empty slice to append a response to, for the next call of Write, like
// the method of [bufio.Writer]. That saves an allocation for up to 64 KiB. It may be called where
// Write may.
func (c *Conn) AvailableBuffer() []byte {
	c.checkCaller("AvailableBuffer")
	return c.loop.scratch[:0]
}

func (c *Conn) checkCaller(method string) {
	if !c.isCalling {
		panic("server: " + method + " was called outside the connection's own Handler and OnOpen; " +
			"a function of Conn.Go writes to its argument")
	}
}

// failure returns the error for a write to a connection that is closing.
func (c *Conn) failure() error { return cmp.Or(c.err, net.ErrClosed) }

// serve calls the handler until something must be waited for, and returns how many bytes the
// handler has consumed.
func (c *Conn) serve(in []byte) (consumed int) {
	l := c.loop
	limit := l.service.maxRequestBytes
	for consumed < len(in) && c.state == serving && c.job == nil && c.out.len() < enoughOutput && !l.isStopping {
		end := consumed + min(len(in)-consumed, limit)
		n := c.call(l.service.handler, in[consumed:end:end])
		if n > 0 {
			consumed += n
			c.activeAt = l.sweep.round
			continue
		}
		if c.state != serving {
			break
		}
		c.isStarved = true
		if end-consumed == limit {
			l.service.log.tooLarge(c.remote, limit)
			c.end(errTooLarge)
		}
		break
	}
	return consumed
}

func (c *Conn) serveBuffered() {
	n := c.serve(c.in.bytes())
	if c.state >= closing {
		return
	}
	c.in.read += n
	switch {
	case c.job == nil:
		c.shrink(&c.in)
	case c.in.len() == 0 || c.isPopping:
		// The job takes the buffer, because a pop may move or reuse it. A connection without input
		// pops to notice a reset, and a pop of the TLS handshake may still be pending.
		c.job.input, c.in = c.in, buffer{}
		c.append(&c.in, c.job.input.bytes())
	}
}

func (c *Conn) open() {
	c.state = serving
	if onOpen := c.loop.service.onOpen; onOpen != nil {
		c.call(func(c *Conn, _ []byte) (int, error) { return 0, onOpen(c) }, nil)
	}
}

// call calls Handler or OnOpen, and returns how many bytes the function has consumed.
func (c *Conn) call(f func(*Conn, []byte) (int, error), in []byte) int {
	written := c.out.len()
	c.isCalling = true
	defer func() {
		if c.isCalling {
			c.isCalling = false
			c.job = nil
			c.out.truncate(written)
			c.end(c.panicked(recover()))
		}
	}()
	n, err := f(c, in)
	if n < 0 || n > len(in) {
		panic(fmt.Sprintf("server: Handler has consumed %d of %d bytes", n, len(in)))
	}
	if n == 0 && len(in) > 0 && c.job != nil && err == nil {
		panic("server: Handler has called Go, but has not consumed the request")
	}
	c.isCalling = false
	if err != nil {
		c.end(err)
	}
	if c.job != nil {
		c.startJob()
	}
	return n
}

func (c *Conn) callOnClose() {
	if onClose := c.loop.service.onClose; onClose != nil {
		defer func() { _ = c.panicked(recover()) }()
		onClose(c, c.err)
	}
}

// panicked logs the result of recover, and returns it as an error. If the value is nil, a function
// that has not returned was ended by runtime.Goexit.
func (c *Conn) panicked(value any) error {
	if value == nil {
		return errGoexit
	}
	err := fmt.Errorf("server: panic: %v", value)
	c.loop.service.log.panicked(c.remote, err)
	return err
}
