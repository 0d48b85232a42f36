package gateway

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// Counters count what is forwarded. Several connections may share them.
type Counters struct {
	ToTarget, ToClient atomic.Uint64 // bytes
	Dropped            atomic.Uint64 // datagrams that could not be passed on
}

// Join copies between two connections in both directions until both have ended, and closes them. It adds to n as it
// copies. It may change their read deadlines and their keep-alives.
//
// The end of a stream is passed on by CloseWrite, and the other direction stays open. A connection without that method
// is closed instead, which is an error for the other direction unless that has ended. The peer that has ended its stream
// may have closed its socket, so Join probes it with keep-alives. If that peer resets the connection, or answers no probe
// for a minute, Join closes both connections and returns nil.
//
// After an error, or when ctx ends, Join resets both connections, so that neither side takes a part of the data for the
// whole. It returns that error. The bytes that a connection has received before its error are delivered first, because
// they may explain it: a server can refuse an upload and close. The reset waits up to 5 seconds for that. Join can
// wait for the ACKs of a host's connection on every system, and for those of a [net.TCPConn] on Linux.
//
// If client is a UDP socket, Join copies datagrams, also empty ones, until a read fails.
func Join(ctx context.Context, client, target net.Conn, n *Counters) error {
	return join(ctx, client, target, nil, n)
}

// join is Join for a client from which the bytes in first were read already.
func join(ctx context.Context, client, target net.Conn, first []byte, n *Counters) error {
	j := &joint{client: client, target: target, closed: make(chan struct{})}
	defer context.AfterFunc(ctx, func() { j.end(context.Cause(ctx)) })()
	var up sync.WaitGroup
	if _, udp := client.LocalAddr().(*net.UDPAddr); udp {
		up.Go(func() { j.end(unlessExpired(copyDatagrams(target, client, &n.ToTarget, &n.Dropped))) })
		j.end(unlessExpired(copyDatagrams(client, target, &n.ToClient, &n.Dropped)))
	} else {
		c, t := newSide(client), newSide(target)
		up.Go(func() { j.passStream(t, c, first, &n.ToTarget) })
		j.passStream(c, t, nil, &n.ToClient)
	}
	up.Wait()
	j.end(nil)
	return j.err
}

// A joint is the two connections of one call of Join. Its methods are safe for concurrent use.
type joint struct {
	client, target net.Conn
	closed         chan struct{} // is closed together with the connections

	decided, closing sync.Once
	err              error // the result of Join
}

// decide sets the result, unless an earlier call has.
func (j *joint) decide(err error) { j.decided.Do(func() { j.err = err }) }

// end calls decide, and closes both connections. It resets them if the result is an error.
func (j *joint) end(err error) {
	j.decide(err)
	j.closing.Do(func() {
		defer close(j.closed)
		if j.err != nil {
			Reset(j.client)
			Reset(j.target)
			return
		}
		j.client.Close()
		j.target.Close()
	})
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

// unlessExpired returns nil for the error with which an idle UDP conversation ends, and otherwise err.
func unlessExpired(err error) error {
	if errors.Is(err, syscall.ETIMEDOUT) {
		return nil
	}
	return err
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
