// Command key-value is a cache that the clients of Redis can use:
//
//	key-value --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --cores 2 &
//	redis-cli -h 10.77.0.2 SET colour green EX 60
//	redis-benchmark -h 10.77.0.2 -t set,get -P 16
//
// To look at: server.go is an event loop on the queue API. Each core of the host runs one, with a
// listener of its own. The loops share only the store of package cache, which also has the protocol.
//
// For short tails, give each loop a CPU on which no other thread runs (see docs/guides/tune.md):
//
//	GOMAXPROCS=4 taskset -c 1-3 key-value --hal afxdp:eth1 --addr 10.77.0.2/24 --sleep never --pin 0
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
	"strconv"
	"strings"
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
	clients := fs.Int("clients", 10_000, "how many clients each core serves at a time; others wait")
	memory := fs.Int("memory", 256<<20, "how many `bytes` of keys and values are kept; large requests and responses may take as much again")
	idle := fs.Duration("idle", 5*time.Minute, "close a connection after between one and two such `periods` without traffic")
	var cpus []int
	fs.Func("pin", "bind the loops to these `CPUs`, one for each core, such as 2,3", func(list string) (err error) {
		cpus, err = parseCPUs(list)
		return err
	})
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
	libs := host.LibOS().PerCore()
	if cpus != nil && len(cpus) != len(libs) {
		return fmt.Errorf("--pin names %d CPUs, but the host has %d cores: make them equal by --pin or --cores", len(cpus), len(libs))
	}
	for _, lib := range libs {
		s := &server{lib: lib, store: store, log: log, maxClients: *clients, idle: *idle}
		if err := s.listen(listen); err != nil {
			return err
		}
		servers = append(servers, s)
	}
	ready := func() { fmt.Fprintln(out, "ready: listening on", listen) }
	if err := serveAll(ctx, servers, cpus, ready); ctx.Err() == nil {
		return err
	}

	// The host still delivers the responses whose pushes have completed.
	grace, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return host.Shutdown(grace)
}

func parseCPUs(list string) (cpus []int, err error) {
	for word := range strings.SplitSeq(list, ",") {
		cpu, err := strconv.ParseUint(strings.TrimSpace(word), 10, 16)
		if err != nil {
			return nil, fmt.Errorf("%q is not the number of a CPU", word)
		}
		cpus = append(cpus, int(cpu))
	}
	return cpus, nil
}

// serveAll runs each server in a goroutine of its own, until ctx ends or a server fails. It then closes
// all connections, and returns the reason. cpus is nil, or has the CPU of each server. serveAll calls
// ready when all servers are on their CPUs.
func serveAll(ctx context.Context, servers []*server, cpus []int, ready func()) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var loops, starting sync.WaitGroup
	starting.Add(len(servers))
	for i, s := range servers {
		loops.Go(func() {
			defer s.lib.Exit()
			if cpus != nil {
				if err := pin(cpus[i]); err != nil {
					fail(fmt.Errorf("binding a loop to CPU %d: %w", cpus[i], err))
				}
			}
			starting.Done()
			fail(s.serve(ctx))
		})
	}
	starting.Wait()
	if ctx.Err() == nil {
		ready()
	}
	loops.Wait()
	return context.Cause(ctx)
}
