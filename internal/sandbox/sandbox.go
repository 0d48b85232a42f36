// Package sandbox is the whole network of one guest, a command or a virtual machine, and needs no root. The guest
// reaches only what its rules allow. Package gateway forwards the traffic, and policy.go makes every decision.
//
// Note: a program that imports this package starts itself again to run a command. See inside_linux.go.
package sandbox

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/gateway"
)

// The sandbox's own exit codes are those of env(1).
const (
	exitFailed    = 125
	exitCannotRun = 126
	exitNotFound  = 127
)

// drainTime is how long connections may continue after the command has ended.
const drainTime = 5 * time.Second

// gatewayAddrs are the addresses of the guest's router and name server. A command has the next ones.
var gatewayAddrs = []netip.Prefix{netip.MustParsePrefix("10.0.2.2/24"), netip.MustParsePrefix("fd72:7467::2/64")}

// Main runs a sandbox by the arguments of a command line, and returns the exit code. It prints errors and denials to messages.
func Main(args []string, messages io.Writer) int {
	p := &policy{resolve: net.DefaultResolver.LookupNetIP, connect: new(net.Dialer).DialContext}
	code, err := run(context.Background(), args, messages, p)
	return report(messages, code, err)
}

// report prints an error, if there is one, and returns the exit code.
func report(messages io.Writer, code int, err error) int {
	if err != nil {
		fmt.Fprintln(messages, "sandbox:", err)
		code = cmp.Or(code, exitFailed)
	}
	return code
}

func exit(code int, err error) { os.Exit(report(os.Stderr, code, err)) }

// run returns the exit code of the command. It writes nothing to standard output, which is the command's.
func run(ctx context.Context, args []string, messages io.Writer, p *policy) (code int, err error) {
	fs := flag.NewFlagSet("sandbox", flag.ContinueOnError)
	fs.SetOutput(messages)
	fs.Usage = func() {
		fmt.Fprintln(messages, "usage: sandbox [flags] COMMAND…, or sandbox [flags] --hal vm:PATH; -h lists the flags")
	}
	fs.Func("allow", "let the guest reach a `destination`: NAME, *.NAME or *, each with an optional :PORT, or a prefix; repeatable", p.allow)
	p.fakes = map[string]http.Handler{}
	fs.Func("fake", "serve http://NAME/ from a directory: `NAME=DIRECTORY`; repeatable", p.fake)
	recordName := fs.String("record", "", "append all lookups and connections to this `file`, as lines of JSON (default: print denials)")
	cfg := ringtail.Config{Addrs: gatewayAddrs, NoAddressCheck: true} // the check would take a second
	cfg.RegisterAllFlags("", fs)
	switch err := fs.Parse(args); {
	case err == flag.ErrHelp:
		fs.PrintDefaults()
		return 0, nil
	case err != nil: // Parse has printed it
		return exitFailed, nil
	case (cfg.HAL == "") == (fs.NArg() == 0):
		return 0, errors.New("give either a command, as in --allow example.com curl example.com, or --hal vm:PATH")
	case cfg.HAL == "" && !slices.Equal(cfg.Addrs, gatewayAddrs):
		return 0, errors.New("--addr needs --hal: a command's addresses are fixed")
	case !reflect.ValueOf(cfg.Names).IsZero():
		return 0, errors.New("--dns, --hosts and --search would have no effect: the machine's resolver answers the guest")
	case cfg.HAL == "" && cfg.MTU != 0 && (cfg.MTU < 1280 || cfg.MTU > 65520):
		return 0, errors.New("--mtu must be from 1280 to 65520")
	}
	p.record.denials = messages
	if *recordName != "" {
		if p.record.file, err = os.OpenFile(*recordName, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
			return 0, err
		}
		defer func() { err = errors.Join(err, p.record.close()) }()
	}
	if cfg.HAL != "" {
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		return 0, serve(ctx, cfg, p, true, func() { fmt.Fprintln(messages, "ready: start the guest") })
	}
	return runCommand(fs.Args(), cmp.Or(cfg.MTU, 1500), func(spec string, command func()) error {
		cfg.HAL = spec
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		return serve(ctx, cfg, p, false, func() {
			defer stop()
			command()
			if !p.drain(drainTime) {
				fmt.Fprintln(messages, "sandbox: resetting connections that are still open", drainTime, "after the command")
			}
		})
	})
}

// serve opens a host, calls ready when a guest may start, and serves that guest until ctx ends.
func serve(ctx context.Context, cfg ringtail.Config, p *policy, machine bool, ready func()) error {
	host, err := ringtail.Open(cfg)
	if err != nil {
		return err
	}
	defer host.Close()
	ln, err := host.Net().Listen("tcp", fakeListener) // on the host, not on the machine
	if err != nil {
		return err
	}
	go http.Serve(ln, http.HandlerFunc(p.serveFake))
	p.connectHost = host.Net().DialContext
	slaac := slices.ContainsFunc(cfg.Addrs, func(a netip.Prefix) bool { return a.Bits() == 64 })
	g := gateway.Gateway{Lookup: p.lookup, Dial: p.dial, Done: p.done, Allow: p.prefixes,
		DHCP: machine, RA: machine && slaac, Ready: ready}
	return g.Serve(ctx, host)
}
