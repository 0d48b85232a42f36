package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/gobwas/ws"
	"golang.org/x/time/rate"

	"github.com/ringtail-net/ringtail/server"
)

var errSilent = errors.New("the client has been silent for too long")

// A client is the state of a connection. Only the server's calls for that connection use it, so it
// needs no lock.
type client struct {
	conn    *server.Conn
	room    *room
	parser  parser
	limiter *rate.Limiter
	silence *time.Timer

	hasJoined bool
	pingTimer *time.Timer
	lastPing  time.Time
}

func newClient(conn *server.Conn, r *room) *client {
	return &client{
		conn:    conn,
		room:    r,
		limiter: rate.NewLimiter(messagesPerSecond, messagesPerSecond),
		// IdleTimeout would miss a client that hangs, because its TCP still acknowledges the pings.
		silence: time.AfterFunc(silenceTimeout, func() { conn.Abort(errSilent) }),
	}
}

// handle consumes the HTTP request, and then one frame in each call.
func (c *client) handle(in []byte) (int, error) {
	if c.hasJoined {
		return c.handleFrame(in)
	}
	n, err := serveHTTP(c.conn, in)
	if n == 0 || err != nil {
		return n, err
	}
	c.room.join(c.conn)
	c.hasJoined = true
	c.lastPing = time.Now()
	c.pingTimer = time.AfterFunc(pingInterval, c.conn.Wake)
	return n, nil
}

func (c *client) handleFrame(in []byte) (int, error) {
	frame, n, bad := c.parser.parse(in)
	if bad != nil {
		return 0, c.writeClose(ws.NewCloseFrameBody(bad.code, bad.reason), errors.New(bad.reason))
	}
	if n == 0 {
		return 0, nil
	}
	c.silence.Reset(silenceTimeout)
	switch frame.Header.OpCode {
	case ws.OpText:
		c.room.broadcast(frame.Payload)
		c.throttle()
	case ws.OpPing:
		return n, ws.WriteFrame(c.conn, ws.NewPongFrame(frame.Payload))
	case ws.OpClose:
		return n, c.writeClose(frame.Payload, io.EOF)
	}
	return n, nil
}

// throttle delays the next frame of a client that sends too fast. Otherwise one connection could
// fill the backlogs of all the others, and get them aborted.
func (c *client) throttle() {
	if delay := c.limiter.Reserve().Delay(); delay > 0 {
		c.conn.Go(func(context.Context, io.Writer) error {
			time.Sleep(delay) // at most one message's share of a second
			return nil
		})
	}
}

// onWake writes all that is due, because several wakes may share one call.
func (c *client) onWake(isLast bool) error {
	if !c.hasJoined {
		return nil
	}
	for _, message := range c.room.takeBacklog(c.conn) {
		if err := ws.WriteFrame(c.conn, ws.NewTextFrame(message)); err != nil {
			return err
		}
	}
	if isLast {
		return c.writeClose(ws.NewCloseFrameBody(ws.StatusGoingAway, "going away"), nil)
	}
	if time.Since(c.lastPing) < pingInterval {
		return nil
	}
	c.lastPing = time.Now()
	c.pingTimer.Reset(pingInterval)
	return ws.WriteFrame(c.conn, ws.NewPingFrame(nil))
}

// writeClose writes a close frame. It returns cause, unless the write fails.
func (c *client) writeClose(body []byte, cause error) error {
	err := ws.WriteFrame(c.conn, ws.NewCloseFrame(body))
	return cmp.Or(err, cause)
}

func (c *client) onClose() {
	c.silence.Stop()
	if c.hasJoined {
		c.pingTimer.Stop()
		c.room.leave(c.conn)
	}
}
