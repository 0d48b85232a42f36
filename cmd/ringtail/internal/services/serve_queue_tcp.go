package services

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

// tcpServices are echo, discard and chargen on one core. Each core has its own server.Server, so
// that the cores share no counters.
type tcpServices struct {
	*Services
	counts map[int]*counter // by port, without the offset
	reaper reaper
}

// A stream is the state of a connection.
type stream struct {
	port       int // without the offset
	count      *counter
	offset     int64        // in chargen's pattern
	idleSweeps atomic.Int32 // the reaper's sweeps since the last byte
}

// startTCP starts the TCP services on one core, until ctx ends.
func (r *run) startTCP(ctx context.Context, lib *api.LibOS) error {
	t := &tcpServices{
		Services: r.Services,
		counts: map[int]*counter{
			echoPort:    r.echoTCP.newCounter(),
			discardPort: r.discard.newCounter(),
			chargenPort: r.chargen.newCounter(),
		},
		reaper: reaper{conns: map[*server.Conn]*stream{}},
	}
	srv := &server.Server{
		OnOpen:      t.opened,
		Handler:     receive,
		OnWake:      sendCharacters,
		OnClose:     t.closed,
		IdleTimeout: -1, // see reaper
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	if err := t.listen(srv, lib); err != nil {
		stop()
		_ = srv.Serve(serving) // only closes the earlier ports
		return err
	}
	r.wg.Go(func() { r.fail(srv.Serve(serving)) })
	r.wg.Go(func() {
		t.reaper.run(ctx, r.idle)
		stop()
	})
	return nil
}

func (t *tcpServices) listen(srv *server.Server, lib *api.LibOS) error {
	for _, port := range []int{echoPort, discardPort, chargenPort} {
		addr := t.wildcard(port)
		if _, err := srv.Listen(lib, addr); err != nil {
			return fmt.Errorf("%s port %d: %w", api.TCP, addr.Port(), err)
		}
	}
	return nil
}

func (t *tcpServices) opened(c *server.Conn) error {
	port := int(c.LocalAddr().Port()) - t.ports
	s := &stream{port: port, count: t.counts[port]}
	c.State = s
	s.count.opened()
	t.reaper.add(c, s)
	if port == chargenPort {
		c.Wake()
	}
	return nil
}

func (t *tcpServices) closed(c *server.Conn, err error) {
	t.reaper.remove(c)
	c.State.(*stream).count.closed(err != nil)
	if err != nil {
		t.log.Debug("connection failed", "peer", c.RemoteAddr(), "err", err)
	}
}

// receive sends the bytes of echo back, and discards the bytes of the other services.
func receive(c *server.Conn, in []byte) (consumed int, err error) {
	s := c.State.(*stream)
	s.idleSweeps.Store(0)
	s.count.rx(len(in))
	if s.port != echoPort {
		return len(in), nil
	}
	n, err := c.Write(in)
	s.count.tx(n)
	return n, err
}

// sendCharacters sends the next chunk of chargen. The server makes no further calls after the
// client's EOF, so a goroutine then continues until the connection fails.
func sendCharacters(c *server.Conn, isLast bool) error {
	s := c.State.(*stream)
	switch {
	case s.port != chargenPort:
		return nil
	case isLast:
		c.Go(s.writeChunks)
		return nil
	}
	c.Wake()
	return s.writeChunk(c)
}

func (s *stream) writeChunks(_ context.Context, w io.Writer) error {
	for {
		if err := s.writeChunk(w); err != nil {
			return err
		}
	}
}

func (s *stream) writeChunk(w io.Writer) error {
	n, err := w.Write(chargenPattern.at(s.offset, chunk))
	s.offset += int64(n)
	s.idleSweeps.Store(0)
	s.count.tx(n)
	return err
}
