package proxy

import (
	"context"
	"net"
	"time"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/accepterr"
	"github.com/ringtail-net/ringtail/gateway"
)

// A stream is a client's connection and, once it is open, the one to its target.
type stream struct {
	p      *Proxy
	count  *counters
	client net.Conn
	holder string // the target that holds the place

	// The mutex of the proxy guards these.
	target net.Conn
	closed bool // both are closed, or end closes them
}

// accept serves each connection of ln in a goroutine of its own.
func (p *Proxy) accept(ln net.Listener, count *counters, serve func(*stream) error) error {
	for {
		conn, err := ln.Accept()
		if accepterr.IsTemporary(err) {
			if failures := p.acceptFailed.Add(time.Now(), 1); failures > 0 {
				p.cfg.Logger.Warn("a connection could not be accepted", "at", count.listen, "count", failures, "err", err)
			}
			select {
			case <-time.After(100 * time.Millisecond):
			case <-p.stopping:
			}
			continue
		}
		if err != nil {
			return err
		}
		s := &stream{p: p, count: count, client: conn, holder: count.holder()}
		if err := p.places.tryTake(s.holder); err != nil {
			p.warnNoPlace(err)
			p.cfg.Logger.Debug("connection waits", "kind", count.kind, "client", conn.RemoteAddr(), "err", err)
			if !p.places.take(s.holder) {
				s.reset()
				return net.ErrClosed
			}
		}
		if !s.begin() {
			s.reset()
			p.places.give(s.holder)
			return net.ErrClosed
		}
		p.running.Go(func() {
			defer func() { p.places.give(s.holder) }() // serve may change the holder
			s.end(serve(s))
		})
	}
}

func (s *stream) begin() bool {
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if s.p.stopped {
		return false
	}
	s.p.streams[s] = struct{}{}
	s.count.begin()
	return true
}

// end closes the connections. After an error it resets them, unless the client has got the
// error as a reply.
func (s *stream) end(err error) {
	s.p.mu.Lock()
	if _, ok := err.(repliedError); err != nil && !ok {
		s.reset()
	}
	s.closed = true
	s.client.Close()
	if s.target != nil {
		s.target.Close()
	}
	delete(s.p.streams, s)
	if s.p.stopped && len(s.p.streams) == 0 {
		close(s.p.idle)
	}
	s.p.mu.Unlock()
	s.count.end(err)
	if err != nil {
		s.p.cfg.Logger.Debug("connection failed", "kind", s.count.kind, "client", s.client.RemoteAddr(), "err", err)
	}
}

// reset closes both connections by resets. The caller holds the proxy's mutex, or the stream
// is not in Proxy.streams yet.
func (s *stream) reset() {
	if s.closed {
		return
	}
	s.closed = true
	gateway.Reset(s.client)
	if s.target != nil {
		gateway.Reset(s.target)
	}
}

// forward relays a connection to the target of a route.
func (s *stream) forward(to Network, r Route) (err error) {
	e := endsOf(s.client)
	if r.AcceptProxy {
		s.client.SetReadDeadline(time.Now().Add(s.p.cfg.Timeout)) // fails only with the connection
		if e, err = readHeader(s.client, e); err != nil {
			return err
		}
		if err := s.client.SetReadDeadline(time.Time{}); err != nil {
			return err
		}
	}
	if err := s.dial(to, r.Target); err != nil {
		return err
	}
	if r.SendProxy != 0 {
		if _, err := s.target.Write(appendHeader(nil, r.SendProxy, e)); err != nil {
			return err
		}
	}
	return s.relay()
}

// moveTo gives the place of a SOCKS client to its target.
func (s *stream) moveTo(holder string) error {
	if err := s.p.places.move(s.holder, holder); err != nil {
		s.p.warnNoPlace(err)
		return err
	}
	s.holder = holder
	return nil
}

// dial opens the connection to the target.
func (s *stream) dial(to Network, target string) error {
	ctx, cancel := context.WithTimeout(s.p.dialCtx, s.p.cfg.Timeout)
	defer cancel()
	conn, err := to.DialContext(ctx, "tcp", target)
	if err != nil {
		return err
	}
	s.p.mu.Lock()
	defer s.p.mu.Unlock()
	if s.closed {
		gateway.Reset(conn)
		return net.ErrClosed
	}
	s.target = conn
	return nil
}

// relay copies both directions until both have ended.
func (s *stream) relay() error {
	return gateway.Join(context.Background(), s.client, s.target, s.count.Counters) // Proxy.abort ends it by resets
}
