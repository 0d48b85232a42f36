// Command echod is a TCP echo server on package server. The README quotes its handler.
package main

import (
	"context"
	"flag"
	"log"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

func main() {
	var cfg ringtail.Config
	cfg.RegisterAllFlags("", flag.CommandLine) // --hal, --addr, --cores and others
	flag.Usage = ringtail.Usage(flag.CommandLine)
	flag.Parse()
	host, err := ringtail.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(serve(context.Background(), host))
}

func serve(ctx context.Context, host *ringtail.Host) error {
	s := &server.Server{Handler: func(c *server.Conn, in []byte) (consumed int, err error) {
		return c.Write(in)
	}}
	if _, err := s.Listen(host.LibOS(), netip.MustParseAddrPort("[::]:7777")); err != nil {
		return err
	}
	log.Println("listening on port 7777")
	return s.Serve(ctx)
}
