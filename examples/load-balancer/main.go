// Command load-balancer spreads TCP connections over several backends. To try it, run web servers on
// the ports 8001 and 8002, and stop one of them between two requests:
//
//	load-balancer --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --cores 2 \
//		--listen '[::]:80' --to 10.77.0.1:8001,10.77.0.1:8002 &
//	curl 10.77.0.2
//
// To look at: loop.go is the event loop, which takes completions and submits operations in batches.
// Each core runs its own. session.go follows one client from the dial to the close, and backends.go
// decides where it goes.
//
// After a signal, the balancer refuses new clients. It cannot tell whether a connection is idle, so
// it waits for all of them, and resets those that are still open after --stop-timeout.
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
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "load-balancer:", err)
		if ctx.Err() == nil { // after a signal, a peer that has vanished is no reason to fail
			os.Exit(1)
		}
	}
}

// A config is all that the loops have in common.
type config struct {
	listen         netip.AddrPort
	backends       []netip.AddrPort
	connectTimeout time.Duration
	stopTimeout    time.Duration
	log            *logger
}

func run(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("load-balancer", flag.ExitOnError)
	c := config{log: newLogger(os.Stderr)}
	fs.TextVar(&c.listen, "listen", netip.MustParseAddrPort("[::]:8000"), "accept clients at this `address`")
	fs.Func("to", "the backends' `addresses`, such as 10.77.0.1:8001,10.77.0.1:8002; repeatable", c.addBackends)
	fs.DurationVar(&c.connectTimeout, "connect-timeout", 2*time.Second, "try the next backend after this `duration`")
	fs.DurationVar(&c.stopTimeout, "stop-timeout", 10*time.Second, "after a signal, give open connections this `duration` to finish")
	cfg := ringtail.Config{Name: "load-balancer"}
	if err := cfg.FromEnv(os.LookupEnv); err != nil {
		return err
	}
	cfg.RegisterAllFlags("", fs)
	fs.Usage = ringtail.Usage(fs)
	fs.Parse(args)
	switch {
	case len(c.backends) == 0 || fs.NArg() > 0:
		return errors.New("list the backends with --to, as in --to 10.77.0.1:8001,10.77.0.1:8002")
	case c.connectTimeout <= 0 || c.stopTimeout <= 0:
		return errors.New("--connect-timeout and --stop-timeout must be positive")
	}

	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	if err := host.Ready(ctx); err != nil {
		return err
	}

	loops, err := listen(host.LibOS(), &c)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "ready: listening on", c.listen)
	err = serve(ctx, loops)
	return errors.Join(err, host.Close()) // delivers the last bytes of the connections
}

func (c *config) addBackends(list string) error {
	for word := range strings.SplitSeq(list, ",") {
		addr, err := netip.ParseAddrPort(word)
		if err != nil || addr.Port() == 0 {
			return fmt.Errorf("%q is not an IP address with a port", word)
		}
		c.backends = append(c.backends, addr)
	}
	return nil
}

// listen returns a loop for each core. They all listen on the same port, and each accepts the
// connections that arrive at its core.
func listen(host *api.LibOS, c *config) (loops []*loop, err error) {
	for _, lib := range host.PerCore() {
		l := newLoop(lib, c)
		if c.listen, err = l.listen(c.listen); err != nil { // the first loop resolves port 0
			return nil, err
		}
		loops = append(loops, l)
	}
	return loops, nil
}

// serve runs the loops until ctx ends or one of them fails, and waits for all of them to stop.
func serve(ctx context.Context, loops []*loop) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	var first sync.Once
	for _, l := range loops {
		running.Go(func() {
			if failure := l.run(ctx); failure != nil {
				first.Do(func() { err = failure })
				cancel()
			}
			l.exit()
		})
	}
	running.Wait()
	return err
}
