// Command key-value is a cache that the clients of Redis can use:
//
//	key-value --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --cores 2 &
//	redis-cli -h 10.77.0.2 SET colour green EX 60
//	redis-benchmark -h 10.77.0.2 -t set,get -P 16
//
// To look at: server.go is an event loop on the queue API. Each core of the host runs one, with a
// listener of its own. The loops share only the store of package cache, which also has the protocol.
//
// No client can exhaust the memory. A full store evicts keys. A connection buffers about 128 KiB,
// and larger requests and responses share one limit. A core serves a limited number of connections,
// and closes the idle ones.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/examples/internal/flags"
	"github.com/ringtail-net/ringtail/examples/key-value/cache"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "key-value:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("key-value", flag.ExitOnError)
	var listen netip.AddrPort
	fs.TextVar(&listen, "listen", netip.MustParseAddrPort("[::]:6379"), "serve at this `address`")
	clients := fs.Int("clients", 1024, "how many clients each core serves at a time; others wait")
	memory := fs.Int("memory", 256<<20, "how many `bytes` of keys and values are kept; large requests and responses may take as much again")
	idle := fs.Duration("idle", 5*time.Minute, "close a connection after between one and two such `periods` without traffic")
	cfg := flags.Register(fs)
	fs.Parse(args)
	if *clients <= 0 || *memory <= 0 || *idle <= 0 {
		return errors.New("--clients, --memory and --idle must be positive")
	}
	host, err := flags.Open(ctx, cfg)
	if err != nil {
		return err
	}
	defer host.Close()

	var servers []*server
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	store := cache.NewStore(*memory)
	for _, lib := range host.LibOS().PerCore() {
		s := &server{lib: lib, store: store, log: log, maxClients: *clients, idle: *idle}
		if err := s.listen(listen); err != nil {
			return err
		}
		servers = append(servers, s)
	}
	fmt.Fprintln(out, "ready: listening on", listen)
	if err := serveAll(ctx, servers); ctx.Err() == nil {
		return err
	}

	// The host still delivers the responses whose pushes have completed.
	grace, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return host.Shutdown(grace)
}

// serveAll runs each server in a goroutine of its own, until ctx ends or a server fails. It then closes
// all connections, and returns the reason.
func serveAll(ctx context.Context, servers []*server) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var loops sync.WaitGroup
	for _, s := range servers {
		loops.Go(func() {
			defer s.lib.Exit()
			fail(s.serve(ctx))
		})
	}
	loops.Wait()
	return context.Cause(ctx)
}
