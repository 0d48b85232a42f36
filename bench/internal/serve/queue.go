package serve

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ringtail-net/ringtail/api"
)

// Queues serves on the queue API until ctx ends, and handles all completions in the caller's
// goroutine. It calls ready when all services listen.
func Queues(ctx context.Context, lib *api.LibOS, ready func()) error {
	q := &queues{lib: lib, conns: map[api.QD]*conn{}}
	if err := q.listen(); err != nil {
		return err
	}
	ready()
	for c, err := range lib.Completions(ctx) {
		if err != nil {
			return nil // ctx has ended
		}
		if err := q.completed(c); err != nil {
			return err
		}
	}
	return nil
}

type queues struct {
	lib       *api.LibOS
	conns     map[api.QD]*conn
	datagrams *datagramEcho
}

// A conn is the state of a queue: of a listener or of a connection.
type conn struct {
	port     uint16
	moved    int  // bytes that were correct, or were sent
	left     int  // pushes of echoes without a completion yet
	held     bool // the next pop waits for one of them
	wrong    bool
	requests requestCounter
	over     bool // close the queue after the pending push
}

func (q *queues) listen() (err error) {
	for _, port := range []uint16{EchoPort, DiscardPort, ChargenPort, HTTPPort} {
		qd, err := listen(q.lib, port)
		if err != nil {
			return err
		}
		q.conns[qd] = &conn{port: port}
		if _, err := q.lib.Accept(qd); err != nil {
			return err
		}
	}
	q.datagrams, err = newDatagramEcho(q.lib)
	return err
}

func listen(lib *api.LibOS, port uint16) (api.QD, error) {
	qd, err := lib.Socket(api.TCP)
	if err == nil {
		err = lib.Bind(qd, netip.AddrPortFrom(netip.IPv4Unspecified(), port))
	}
	if err == nil {
		err = lib.Listen(qd, 1024)
	}
	if err != nil {
		return qd, fmt.Errorf("port %d: %w", port, err)
	}
	return qd, nil
}

// completed handles a completion. It returns an error, which ends the server, only if a listener
// fails, or the queue of datagrams accepts no further op.
func (q *queues) completed(c api.Completion) error {
	if c.QD == q.datagrams.qd {
		return q.datagrams.completed(&c)
	}
	n := q.conns[c.QD]
	if n == nil {
		c.SGA.Free()
		return nil
	}
	switch c.Op {
	case api.OpAccept:
		if c.Err != nil {
			return c.Err
		}
		q.begin(c.New, n.port)
		_, err := q.lib.Accept(c.QD)
		return err
	case api.OpPop:
		q.popped(n, c)
	case api.OpPush:
		q.pushed(n, c)
	}
	return nil
}

func (q *queues) begin(qd api.QD, port uint16) {
	n := &conn{port: port}
	q.conns[qd] = n
	var err error
	if port == ChargenPort {
		for range 2 { // while one is sent, the next one waits
			err = q.more(qd, n)
		}
	} else {
		_, err = q.lib.Pop(qd)
	}
	if err != nil {
		q.drop(qd)
	}
}

// more pushes the next piece of the pattern, without a copy.
func (q *queues) more(qd api.QD, n *conn) error {
	at := n.moved % period
	n.moved += bulk
	_, err := q.lib.Push(qd, api.SGAOf(pattern[at:at+bulk]))
	return err
}

func (q *queues) drop(qd api.QD) {
	delete(q.conns, qd)
	q.lib.AsyncClose(qd) // its completion has the error, which is ignored
}

func (q *queues) popped(n *conn, c api.Completion) {
	var err error
	switch {
	case c.Err == nil && c.EOF && n.port == DiscardPort:
		c.SGA.Free()
		n.over = true
		_, err = q.lib.Push(c.QD, api.SGAOf([]byte(strconv.Itoa(n.moved)+"\n")))
	case c.Err != nil || c.EOF:
		c.SGA.Free()
		q.drop(c.QD)
		return
	case n.port == EchoPort:
		err = q.echo(n, c)
	default:
		err = q.taken(n, c)
	}
	if err != nil {
		q.drop(c.QD)
	}
}

// mostEchoes is how many pushes of a connection may be pending before the next pop has to wait.
const mostEchoes = 2

// echo pushes the received data back, and pops at once: data goes directly to a pending pop.
func (q *queues) echo(n *conn, c api.Completion) error {
	if _, err := q.lib.Push(c.QD, c.SGA); err != nil {
		return err
	}
	if n.left++; n.left >= mostEchoes {
		n.held = true
		return nil
	}
	_, err := q.lib.Pop(c.QD)
	return err
}

// taken handles data that is not sent back.
func (q *queues) taken(n *conn, c api.Completion) error {
	k := 0
	for _, s := range c.SGA.Segs {
		if n.port == HTTPPort {
			k += n.requests.count(s)
			continue
		}
		at := n.moved % period
		if n.wrong = n.wrong || !bytes.Equal(s, pattern[at:at+len(s)]); !n.wrong {
			n.moved += len(s) // otherwise the number sent at the end is too small
		}
	}
	c.SGA.Free()
	if k > 0 {
		_, err := q.lib.Push(c.QD, api.SGAOf([]byte(strings.Repeat(Page, k))))
		return err
	}
	_, err := q.lib.Pop(c.QD)
	return err
}

func (q *queues) pushed(n *conn, c api.Completion) {
	var err error
	switch {
	case n.port == ChargenPort && c.Err == nil: // the SGA is part of the pattern and is not freed
		err = q.more(c.QD, n)
	case n.port == ChargenPort:
		q.drop(c.QD)
	case c.Err == nil && n.port == EchoPort:
		c.SGA.Free()
		if n.left--; n.held {
			n.held = false
			_, err = q.lib.Pop(c.QD)
		}
	case c.Err == nil && !n.over:
		c.SGA.Free()
		_, err = q.lib.Pop(c.QD)
	default:
		c.SGA.Free()
		q.drop(c.QD)
	}
	if err != nil {
		q.drop(c.QD)
	}
}
