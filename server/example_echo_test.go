package server_test

import (
	"context"
	"log"
	"net/netip"
	"os"
	"os/signal"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// This program echoes until it is interrupted. Variables such as RINGTAIL_HAL select its device.
func Example_echo() {
	var cfg ringtail.Config
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		log.Fatal(err)
	}
	host, err := ringtail.Open(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := echo(ctx, host); err != nil {
		log.Print(err)
	}
}

func echo(ctx context.Context, host *ringtail.Host) error {
	s := &server.Server{Handler: func(c *server.Conn, in []byte) (consumed int, err error) {
		return c.Write(in)
	}}
	if _, err := s.Listen(host.LibOS(), netip.MustParseAddrPort("[::]:7777")); err != nil {
		return err
	}
	return s.Serve(ctx)
}
