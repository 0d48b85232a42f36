package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// An input is standard input in chunks. A read of standard input cannot be stopped, so one goroutine
// reads for all connections, and no byte goes to one that has ended.
type input struct {
	chunks chan []byte // a chunk is valid until the next one is received
	err    error       // once chunks is closed; nil at the end of the file
}

// readInput reads r until it ends. After ctx has ended, it stops with the next chunk.
func readInput(ctx context.Context, r io.Reader, size int) *input {
	in := &input{chunks: make(chan []byte)}
	go func() {
		defer close(in.chunks)
		for b, spare := make([]byte, size), make([]byte, size); ; {
			n, err := r.Read(b)
			if n > 0 {
				select {
				case in.chunks <- b[:n]:
					b, spare = spare, b
				case <-ctx.Done():
					return
				}
			}
			if err != nil {
				if err != io.EOF {
					in.err = err
				}
				return
			}
		}
	}()
	return in
}

// relay copies bytes both ways, and closes the connection.
func (n *netcat) relay(ctx context.Context, c net.Conn) error {
	if n.input == nil && !n.detach {
		n.input = readInput(ctx, n.con.in, n.chunkSize())
	}
	conn := &idleConn{Conn: c, wait: n.wait}
	up, down, ended := make(chan error, 1), make(chan error, 1), make(chan struct{})
	var sender sync.WaitGroup
	defer func() {
		close(ended)
		conn.Close()
		sender.Wait() // it may have a chunk
	}()
	sender.Go(func() { up <- n.send(conn, ended) })
	go func() {
		_, err := io.CopyBuffer(struct{ io.Writer }{n.con.out}, struct{ io.Reader }{conn}, make([]byte, 64<<10))
		down <- err
	}()
	var quit <-chan time.Time
	for range 2 {
		select {
		case err := <-up:
			if err != nil {
				return ignoreTimeout(err)
			}
			if n.quit >= 0 {
				quit = time.After(n.quit)
			}
		case err := <-down:
			if err != nil || n.listen {
				return ignoreTimeout(err)
			}
		case <-quit:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// send sends standard input, until that or the connection has ended.
func (n *netcat) send(conn *idleConn, ended <-chan struct{}) error {
	for !n.detach {
		select {
		case <-ended:
			return nil
		case chunk, ok := <-n.input.chunks:
			if !ok {
				return n.endInput(conn.Conn)
			}
			if _, err := conn.Write(chunk); err != nil {
				return err
			}
		}
	}
	return nil
}

// endInput passes the end of standard input on, if -N or -q asks for that.
func (n *netcat) endInput(conn net.Conn) error {
	if c, ok := conn.(interface{ CloseWrite() error }); ok && n.input.err == nil && (n.halfClose || n.quit >= 0) {
		return c.CloseWrite()
	}
	return n.input.err
}

// chunkSize returns how many bytes of standard input are sent at a time: a datagram has
// to fit a frame of any link.
func (n *netcat) chunkSize() int {
	if n.udp {
		return 1200
	}
	return 64 << 10
}

// ignoreTimeout returns the error of a direction, but nil for the timeout of -w.
func ignoreTimeout(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

// An idleConn is a connection that times out when no byte has passed for as long as wait.
type idleConn struct {
	net.Conn
	wait time.Duration // 0: never
}

func (c *idleConn) Read(b []byte) (int, error) {
	c.extend()
	return c.Conn.Read(b)
}

func (c *idleConn) Write(b []byte) (int, error) {
	c.extend()
	return c.Conn.Write(b)
}

func (c *idleConn) extend() {
	if c.wait > 0 {
		c.SetDeadline(time.Now().Add(c.wait)) // fails only if it is closed, and then the next call does too
	}
}
