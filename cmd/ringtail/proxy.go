package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/proxy"
	"github.com/ringtail-net/ringtail/internal/base/friend"
)

type proxyRun struct {
	con                     console
	forward, publish, socks []string
	users                   []string
	cfg                     proxy.Config
	drain, report           time.Duration
	asJSON                  bool
}

func newProxy(con console) *cobra.Command {
	var host hostFlags
	p := proxyRun{con: con, drain: 10 * time.Second, cfg: proxy.Config{Idle: time.Minute}}
	c := &cobra.Command{
		Use:   "proxy --hal SPEC --addr CIDR {--forward|--publish|--socks} …",
		Short: "Forward ports between the kernel's network and a host, and serve SOCKS 5",
		Long: `Proxy runs a host on a device, and connects ordinary programs, which use the kernel's
network, to the host's network:

  --forward 8080=10.77.0.1:80   listen on the kernel's 127.0.0.1:8080, and
                                connect through the host to 10.77.0.1:80
  --publish 80=127.0.0.1:8000   listen on the host's port 80, and connect
                                through the kernel to 127.0.0.1:8000
  --socks 1080                  serve SOCKS 5 (CONNECT and UDP ASSOCIATE) on the
                                kernel's 127.0.0.1:1080, and connect through the
                                host

A route has the form [udp/][ADDRESS:]PORT=TARGET[?OPTION&OPTION]. ADDRESS is an address of
the side that listens. On the kernel's side it must be a loopback address, unless --public
is given. TARGET is HOST:PORT, and a name in it is resolved by the side that connects.
For --publish, TARGET can be just a port, which means that port of 127.0.0.1. The syntax
of docker and ssh also works: -p 80:8000, -p 53:5353/udp, -L 8080:10.77.0.1:80.

A TCP route can have these options:

  send-proxy=1, send-proxy=2   pass the client's address to the target, with
                               version 1 or 2 of the PROXY protocol
  accept-proxy                 expect a PROXY header from a load balancer, and
                               refuse connections without one. Anyone who can
                               reach the port can then claim any client address.

TCP half-closes and resets are passed on to the other side. With accept-proxy, a health
check that connects without sending a PROXY header is reset, and counts as failed.

The datagrams of one client form a UDP session, which expires when it has been idle for
--udp-idle. All datagrams of one SOCKS client are sent from one port of the host, and any
address may respond to that port. SOCKS supports neither BIND nor fragmented datagrams.

--max-flows limits the total number of connections and UDP sessions. Each target may use
at most half of the slots that the other targets are not using, so an unresponsive target
cannot block the others. Beyond that share, new connections to the target wait, SOCKS
requests for it are refused, and a new UDP session can only replace a brief one of its
port, such as a DNS query. If there is only one target and no --socks, that target may use
all slots.

Once all listeners are open, proxy prints a line that begins with "ready" to standard
error. On SIGINT or SIGTERM it stops accepting clients, and waits up to --drain for open
connections to finish. A second signal terminates it immediately.

With --json, each line of standard output is a JSON object with the counters of every
listener. Its "event" is "ready", "report" (at the interval of --report) or "end". The
"ready" event also names the device and its mode.`,
		Example: `  # publish a local web server on port 80 of the host
  ringtail proxy --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 \
    --publish 80=127.0.0.1:8000

  # the same, and pass the clients' addresses to the server
  ringtail proxy --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 \
    --publish '80=127.0.0.1:8000?send-proxy=2'

  # let local clients connect through the host
  ringtail proxy --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 \
    --socks 1080 --forward udp/5353=10.77.0.1:53
  curl --socks5-hostname 127.0.0.1:1080 http://10.77.0.1/

  # reach a WireGuard network through SOCKS, without root
  # (wg0.conf sets the addresses)
  ringtail proxy --hal wireguard:wg0.conf --socks 1080`,
		Args: nArgs(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			if err := p.parse(&host); err != nil {
				return asUsage(err)
			}
			return p.run(c.Context(), &host)
		},
	}
	host.register(c, con)
	fs := c.Flags()
	fs.StringSliceVarP(&p.forward, "forward", "L", nil, "forward a port of the kernel to the host's network; `route` is [udp/]LISTEN=TARGET; repeatable")
	fs.StringSliceVarP(&p.publish, "publish", "p", nil, "forward a port of the host to the kernel's network; `route` is [udp/]LISTEN=TARGET; repeatable")
	fs.StringSliceVarP(&p.socks, "socks", "D", nil, "serve SOCKS 5 on this `address`, or on this port of 127.0.0.1; repeatable")
	fs.StringArrayVar(&p.users, "socks-user", nil, "require this `user:password` from SOCKS clients, who send it unencrypted; prefer setting "+ringtail.EnvName("socks-user")+"; repeatable")
	fs.BoolVar(&p.cfg.Public, "public", false, "allow --forward and --socks to listen on addresses that other machines can reach")
	fs.IntVar(&p.cfg.MaxFlows, "max-flows", 1024, "serve at most `N` connections and UDP sessions at a time, over all ports")
	fs.Var((*secondsFlag)(&p.cfg.Idle), "udp-idle", "idle timeout of a UDP session, in `seconds` or as a duration such as 5m")
	fs.Var((*secondsFlag)(&p.drain), "drain", "on shutdown, wait this long before resetting open connections, in `seconds` or as a duration such as 5m")
	fs.Var((*secondsFlag)(&p.report), "report", "print the counters at this interval, in `seconds` or as a duration such as 5m; 0 means only on exit")
	jsonFlag(c, &p.asJSON)
	return c
}

// parse checks the flags, and sets the configuration.
func (p *proxyRun) parse(host *hostFlags) (err error) {
	if p.cfg.Forward, err = routes("forward", p.forward, proxy.ParseForward); err != nil {
		return err
	}
	if p.cfg.Publish, err = routes("publish", p.publish, proxy.ParsePublish); err != nil {
		return err
	}
	for _, text := range p.socks {
		address, err := proxy.ParseListen(text)
		if err != nil {
			return fmt.Errorf("--socks: %w", err)
		}
		p.cfg.Socks = append(p.cfg.Socks, address)
	}
	for _, text := range p.users {
		if name, password, ok := strings.Cut(text, ":"); ok && name != "" {
			p.cfg.Users = append(p.cfg.Users, proxy.User{Name: name, Password: password})
		} else if text != "" {
			return errors.New("--socks-user: want user:password")
		}
	}
	switch {
	case len(p.forward)+len(p.publish)+len(p.socks) == 0:
		return errors.New("at least one of --forward, --publish and --socks is required (see ringtail help proxy)")
	case p.cfg.MaxFlows < 1:
		return fmt.Errorf("--max-flows %d: must be at least 1", p.cfg.MaxFlows)
	case p.cfg.Idle <= 0:
		return fmt.Errorf("--udp-idle %v: must be greater than zero", p.cfg.Idle)
	case p.drain < 0 || p.report < 0:
		return errors.New("--drain and --report must not be negative")
	case p.asJSON && host.cfg.Pcap == "-":
		return errors.New("--json and --pcap - cannot both use standard output; write the capture to a file")
	}
	return nil
}

func routes(flag string, texts []string, parse func(string) (proxy.Route, error)) (list []proxy.Route, err error) {
	for _, text := range texts {
		r, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", flag, err)
		}
		list = append(list, r)
	}
	return list, nil
}

func (p *proxyRun) run(ctx context.Context, flags *hostFlags) error {
	p.con = moveOutput(flags.cfg.Pcap, p.con)
	host, err := flags.open(ctx, p.con)
	if err != nil || host == nil {
		return err
	}
	p.cfg.Host, p.cfg.Logger = host.Net(), friend.Of(host.Net()).Config().Logger
	px, err := proxy.New(p.cfg)
	if err != nil {
		if errors.Is(err, proxy.ErrConfig) {
			err = asUsage(err)
		}
		return errors.Join(busyPort(err), host.Close())
	}
	p.printReady(px, host)
	err = p.serve(ctx, px, host)
	return errors.Join(err, p.stop(px, host))
}

// serve serves until ctx ends, or a listener or the device fails. It reports meanwhile.
func (p *proxyRun) serve(ctx context.Context, px *proxy.Proxy, host *ringtail.Host) error {
	ended := make(chan error, 1)
	go func() { ended <- px.Serve(ctx) }()
	var tick <-chan time.Time
	if p.report > 0 {
		t := time.NewTicker(p.report)
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case err := <-ended:
			return err
		case <-friend.Of(host).DeviceLost(): // the kernel's listeners of --forward and --socks do not fail
			return host.Ready(ctx)
		case <-tick:
			p.write("report", px)
		}
	}
}

// stop gives connections the time of --drain to end, and writes the counters.
func (p *proxyRun) stop(px *proxy.Proxy, host *ringtail.Host) error {
	open := int64(0)
	for _, s := range px.Stats() {
		open += s.Open
	}
	if open > 0 {
		fmt.Fprintf(p.con.err, "draining: %d open, waiting up to %v; a second signal exits immediately\n", open, p.drain)
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.drain)
	defer cancel()
	err := errors.Join(px.Shutdown(ctx), host.Shutdown(ctx))
	if errors.Is(err, context.DeadlineExceeded) {
		fmt.Fprintf(p.con.err, "ringtail: --drain %v has expired: %s\n", p.drain, oneLine(err))
		err = host.Close() // the connections have had their time
	}
	return errors.Join(err, p.write("end", px))
}

func (p *proxyRun) printReady(px *proxy.Proxy, host *ringtail.Host) {
	if p.asJSON {
		json.NewEncoder(p.con.out).Encode(proxyEvent{"ready", px.Stats(), interfaces(host)})
	}
	for _, s := range px.Stats() {
		target := s.Target
		if s.Kind == "socks" {
			target = "the host's network"
		}
		fmt.Fprintf(p.con.err, "%s: %s/%s to %s\n", s.Kind, s.Network, s.Listen, target)
	}
	io.WriteString(p.con.err, readyLine(host, "proxy"))
}

// proxyEvent is a line of --json.
type proxyEvent struct {
	Event      string         `json:"event"`
	Listeners  []proxy.Stats  `json:"listeners"`
	Interfaces []interfaceRow `json:"interfaces,omitempty"` // of "ready"
}

// write writes the counters: an object, or a table.
func (p *proxyRun) write(event string, px *proxy.Proxy) error {
	if p.asJSON {
		return json.NewEncoder(p.con.out).Encode(proxyEvent{Event: event, Listeners: px.Stats()})
	}
	return writeStats(p.con.out, px.Stats())
}

func writeStats(w io.Writer, list []proxy.Stats) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "WHAT\tLISTENS AT\tTARGET\tOPEN\tTOTAL\tFAILED\tDROPPED\tTO TARGET\tTO CLIENT")
	for _, s := range list {
		fmt.Fprintf(t, "%s\t%s/%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n", s.Kind, s.Network, s.Listen, s.Target,
			s.Open, s.Total, s.Failed, s.Dropped, s.ToTarget, s.ToClient)
	}
	return t.Flush()
}
