package gateway

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// Counters count what is forwarded. Several connections may share them.
type Counters struct {
	ToTarget, ToClient atomic.Uint64 // bytes
	Dropped            atomic.Uint64 // datagrams that could not be passed on
}

// Join copies between two connections in both directions until both have ended, and closes them. It adds to n as it
// copies. It may change their read deadlines.
//
// The end of a stream is passed on by CloseWrite, and the other direction stays open. A connection without that method
// is closed instead, which is an error for the other direction unless that has ended. After an error, or when ctx ends,
// Join resets both, so that neither side takes a part of the data for the whole. It returns that error.
//
// If client is a UDP socket, Join copies datagrams, also empty ones, until a read fails.
func Join(ctx context.Context, client, target net.Conn, n *Counters) error {
	return join(ctx, client, target, nil, n)
}

// join is Join for a client from which the bytes in first were read already.
func join(ctx context.Context, client, target net.Conn, first []byte, n *Counters) error {
	_, udp := client.LocalAddr().(*net.UDPAddr)
	var once sync.Once
	var result error
	end := func(err error) {
		once.Do(func() {
			if udp && errors.Is(err, syscall.ETIMEDOUT) { // the conversation has expired
				err = nil
			}
			if result = err; err != nil {
				Reset(client)
				Reset(target)
				return
			}
			client.Close()
			target.Close()
		})
	}
	defer context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })()
	pass := func(to, from side, first []byte, count *atomic.Uint64) {
		var err error
		if udp {
			err = copyDatagrams(to.Conn, from.Conn, count, &n.Dropped)
		} else {
			err = copyStream(to, from, first, count, end)
		}
		if err != nil {
			end(err)
		}
	}
	var up sync.WaitGroup
	c, t := side{client, make(chan struct{}, 1)}, side{target, make(chan struct{}, 1)}
	up.Go(func() { pass(t, c, first, &n.ToTarget) })
	pass(c, t, nil, &n.ToClient)
	up.Wait()
	end(nil)
	return result
}

// Reset closes a connection so that its peer gets an error: a reset, or for an intercepted UDP conversation "port
// unreachable". It needs the method SetLinger, SetOption, or NetConn as in TLS. Without one it only closes.
func Reset(c net.Conn) {
	switch c := c.(type) { // the calls fail only if c is closed
	case interface{ SetLinger(int) error }:
		c.SetLinger(0)
	case interface{ SetOption(api.Option) error }:
		c.SetOption(api.Linger(0))
	case interface{ NetConn() net.Conn }:
		Reset(c.NetConn())
	}
	c.Close()
}

// A side is one of the two connections of a join.
type side struct {
	net.Conn
	writing chan struct{} // full during a write, and until its error has reset both sides
}

// writeWait is how long the end of a stream waits for a write to its sender. One that takes longer is blocked.
const writeWait = time.Second

// awaitWrite is called when a read has returned the end. A socket reports a reset to one call only. If a write was
// that call, the end is false, and must not overtake the error.
func (s side) awaitWrite() {
	if len(s.writing) == 0 {
		return
	}
	select {
	case s.writing <- struct{}{}:
		<-s.writing
	case <-time.After(writeWait):
	}
}

// copyStream copies one direction, and its end. It calls fail with the error of a write.
func copyStream(to, from side, first []byte, count *atomic.Uint64, fail func(error)) (err error) {
	w := writerFunc(func(b []byte) (int, error) {
		to.writing <- struct{}{}
		n, err := to.Write(b)
		count.Add(uint64(n))
		if err != nil {
			fail(err)
		}
		<-to.writing
		return n, err
	})
	if len(first) > 0 {
		if _, err := w(first); err != nil {
			return err
		}
	}
	if c, ok := from.Conn.(*api.Conn); ok {
		err = readHost(c, w)
	} else {
		err = readEach(from.Conn, w)
	}
	if err != nil && err != io.EOF {
		return err
	}
	from.awaitWrite()
	half, ok := to.Conn.(interface{ CloseWrite() error })
	if !ok {
		return to.Close()
	}
	if err := half.CloseWrite(); !errors.Is(err, syscall.ENOTCONN) { // a peer that has closed its connection needs no end
		return err
	}
	return nil
}

// copyDatagrams copies one direction until it fails.
func copyDatagrams(to, from net.Conn, count, dropped *atomic.Uint64) error {
	return readEach(from, func(b []byte) (int, error) {
		n, err := to.Write(b)
		count.Add(uint64(n))
		if err != nil {
			dropped.Add(1)
		}
		// A write may be the first to report "port unreachable". Other errors only lose this datagram.
		if errors.Is(err, syscall.ECONNREFUSED) {
			return n, err
		}
		return n, nil
	})
}
