package services

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
)

// listenWeb opens the HTTP service and starts its goroutine.
func (r *run) listenWeb(ctx context.Context, n *api.Net) error {
	config := api.ListenConfig{Net: n, Backlog: backlog}
	ln, err := config.Listen(ctx, "tcp", r.address(httpPort))
	if err != nil {
		return err
	}
	count := r.web.newCounter()
	server := &http.Server{
		Handler:           http.HandlerFunc(r.serveHTTP),
		ReadHeaderTimeout: r.idle,
		IdleTimeout:       r.idle,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(r.log.Handler(), slog.LevelDebug),
		ConnState: func(c net.Conn, state http.ConnState) {
			// Server.Close does not wait for the goroutines of connections. stop does.
			switch state {
			case http.StateNew:
				r.wg.Add(1)
				count.opened()
			case http.StateClosed:
				count.closed(c.(*webConn).failed.Load())
				r.wg.Done()
			}
		},
	}
	r.start(server, func() error { return server.Serve(webListener{ln, r.Services, count}) })
	return nil
}

type webListener struct {
	net.Listener
	s     *Services
	count *counter
}

func (l webListener) Accept() (net.Conn, error) {
	c, err := l.s.nextConn(l.Listener)
	if err != nil {
		return nil, err
	}
	return &webConn{netConn: netConn{Conn: c, s: l.s, count: l.count}}, nil
}

// A webConn records that it has failed, which net/http does not report.
type webConn struct {
	netConn
	failed atomic.Bool
}

func (c *webConn) Read(b []byte) (int, error) {
	n, err := c.netConn.Read(b)
	if err != nil && err != io.EOF && !errors.Is(err, os.ErrDeadlineExceeded) { // net/http ends its own reads by deadlines
		c.failed.Store(true)
	}
	return n, err
}

func (c *webConn) Write(b []byte) (int, error) {
	n, err := c.netConn.Write(b)
	if err != nil {
		c.failed.Store(true)
	}
	return n, err
}
