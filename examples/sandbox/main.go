// Command sandbox is the whole network of a command, or of a virtual machine, and needs no root. The
// guest reaches only what the flags allow:
//
//	sandbox --allow pypi.org --allow '*.pythonhosted.org' pip download requests
//	sandbox --allow '*' --record flows.json npm install         # any name, and a record of all
//	sandbox --fake api.test=testdata --faults drop=5% curl http://api.test/users.json
//
// A command needs Linux. It runs in a network namespace whose only link is a TAP to this program, so its
// language does not matter. Its exit code is passed on; 125 to 127 are the sandbox's own. A virtual
// machine gets its addresses by DHCP and SLAAC, also on macOS:
//
//	sandbox --hal vm:/tmp/net.sock --allow deb.debian.org &
//	qemu-system-x86_64 … -device virtio-net-pci,netdev=n \
//		-netdev stream,id=n,server=off,addr.type=unix,addr.path=/tmp/net.sock
//
// # Rules
//
//	--allow example.com       TCP to ports 80 and 443
//	--allow example.com:22    TCP to that port
//	--allow '*.example.com'   the names below example.com; '*' is every name
//	--allow 192.168.1.0/24    TCP and UDP to all ports of a prefix or an address; 0.0.0.0/0 and ::/0 are all public ones
//
// Other names are not resolved, because a query carries data out. An allowed name opens only the addresses
// that the guest got for it. Servers share addresses, so on port 443 the TLS handshake must have such a name
// too, and on port 80 the first HTTP request. Names allow no UDP, so clients of QUIC fall back to TCP. The
// machine itself, private networks and the metadata services of clouds stay closed even to an allowed name,
// unless a prefix opens them: see package gateway.
//
// Connections get 5 seconds to end after the command. A fake is plain HTTP on port 80. Pings are not forwarded.
//
// The record has a line of JSON for each query for addresses, and for each connection when it has ended.
// Without --record, denials are printed.
//
//	{"time":"…","network":"tcp","to":"203.0.113.7:443","names":["pypi.org"],"sent":1874,"received":40213}
//	{"time":"…","network":"dns","names":["example.net"],"denied":true,"error":"denied: …"}
//
// # What it does not protect against
//
//   - It confines the network only. A command has your files, so it can change the record, or leave a
//     program that you later run outside. It can signal your processes, and use your terminal.
//   - Inherited descriptors, Unix sockets with a path, and vsock cross the namespace. Docker, D-Bus,
//     systemd-resolved and ssh-agent act for the command, outside. For code that you distrust, take a virtual
//     machine, or add a sandbox for files.
//   - An allowed server gets any data, and so does the name server of an allowed '*.example.com'.
//   - Names inside TLS, also that of an encrypted ClientHello, and later requests on port 80 are not checked.
//     A shared server, such as a CDN's, may pass them to another site. On other ports only the address is checked.
//
// To look at: policy.go has every decision, in two functions of a gateway.Gateway.
package main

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

func main() {
	p := &policy{resolve: net.DefaultResolver.LookupNetIP, connect: new(net.Dialer).DialContext}
	exit(run(context.Background(), os.Args[1:], os.Stderr, p))
}

func exit(code int, err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "sandbox:", err)
		code = cmp.Or(code, exitFailed)
	}
	os.Exit(code)
}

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
