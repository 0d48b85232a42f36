//go:build !base

package main

import (
	"context"
	"io"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/bench/internal/serve"
	"github.com/ringtail-net/ringtail/server"
)

// --base builds this program without this file, because its commit may lack package server.
func init() {
	roles["server"] = serve.OnHost(serveEchoes)
}

func serveEchoes(host *ringtail.Host, in io.Reader, out io.Writer) error {
	s := &server.Server{Handler: (*server.Conn).Write}
	if _, err := s.Listen(host.LibOS(), netip.AddrPortFrom(netip.IPv6Unspecified(), serve.EchoPort)); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	ready := make(chan error, 1)
	go func() {
		defer stop()
		ready <- serve.Ready(in, out)
	}()
	if err := s.Serve(ctx); err != nil {
		return err
	}
	return <-ready
}
