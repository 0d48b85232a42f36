// Command chat is a WebSocket chat on package server, with the frame parser of gobwas/ws. Start it,
// and open http://10.77.0.2 in two windows of a browser:
//
//	chat --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24
//
// To look at: room.go queues each message for all clients, and calls Conn.Wake, or Conn.Abort if a
// backlog is full. client.go writes the backlog and the pings in OnWake. http.go serves the page
// and the handshake, and frame.go parses the frames.
//
// The chat has neither TLS nor accounts, so whoever can reach it can read and write. Its limits
// apply to each connection. A public service also needs a login, and limits for each user.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

const (
	maxRequestBytes   = 16 << 10 // of an HTTP request's header
	maxMessageBytes   = 1 << 10
	maxBacklog        = 256 // messages that are queued for a client, besides TCP's buffers
	messagesPerSecond = 10  // from a client

	pingInterval   = 20 * time.Second
	silenceTimeout = time.Minute     // for a client to send its next frame, such as a pong
	stopTimeout    = 5 * time.Second // for a client to receive its last frames
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "chat:", err)
		if ctx.Err() == nil { // after a signal, a peer that has vanished is no reason to fail
			os.Exit(1)
		}
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("chat", flag.ExitOnError)
	var listen netip.AddrPort
	fs.TextVar(&listen, "listen", netip.MustParseAddrPort("[::]:80"), "serve at this `address`")
	cfg := ringtail.Config{Name: "chat"}
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		return err
	}
	cfg.RegisterAllFlags("", fs)
	fs.Usage = ringtail.Usage(fs)
	fs.Parse(args)

	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	if err := host.Ready(ctx); err != nil {
		return err
	}

	s := newServer(newRoom())
	if listen, err = s.Listen(host.LibOS(), listen); err != nil {
		return err
	}
	fmt.Fprintln(out, "ready: listening on", listen)
	err = s.Serve(ctx)
	return errors.Join(err, host.Close()) // delivers the last responses
}

func newServer(r *room) *server.Server {
	return &server.Server{
		OnOpen: func(c *server.Conn) error {
			c.State = newClient(c, r)
			return nil
		},
		Handler:         func(c *server.Conn, in []byte) (int, error) { return c.State.(*client).handle(in) },
		OnWake:          func(c *server.Conn, isLast bool) error { return c.State.(*client).onWake(isLast) },
		OnClose:         func(c *server.Conn, _ error) { c.State.(*client).onClose() },
		MaxRequestBytes: maxRequestBytes,
		StopTimeout:     stopTimeout,
	}
}
