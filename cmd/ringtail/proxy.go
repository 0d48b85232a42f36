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
)

type proxyRun struct {
	con                     console
	forward, publish, socks []string
	user                    string
	cfg                     proxy.Config
	drain, report           time.Duration
	asJSON                  bool
}

func newProxy(con console) *cobra.Command {
	var host hostFlags
	p := proxyRun{con: con, drain: 10 * time.Second, cfg: proxy.Config{Idle: time.Minute}}
	c := &cobra.Command{
		Use:   "proxy --hal SPEC --addr CIDR {--forward|--publish|--socks} …",
		Short: "Let the kernel's programs use a host, by forwarded ports and SOCKS",
		Long: `Proxy runs a host on a device, for programs that know the kernel's network only:

  --forward 8080=10.77.0.1:80   the kernel listens at 127.0.0.1:8080, the host dials 10.77.0.1:80
  --publish 80=127.0.0.1:8000   the host listens at port 80, the kernel dials 127.0.0.1:8000
  --socks 1080                  SOCKS 5 at 127.0.0.1:1080: CONNECT and UDP ASSOCIATE by the host

In front of a port may stand an address of the side that listens, as in
127.0.0.1:8080, and in front of that udp/, for datagrams. Targets may be names,
which the side that dials resolves. A target of --publish may be a port alone, of
127.0.0.1. The forms of docker and ssh work too: -p 80:8000, -p 53:5353/udp,
-L 8080:10.77.0.1:80.

Options follow the target: with ?send-proxy=1, or 2, it gets the client's address
by the PROXY protocol of that version. With ?accept-proxy the clients are load
balancers that send such a header, and a connection without one is refused. Whoever
reaches such a port can name any address.

The kernel's side listens on loopback addresses only, unless --public is given. A
connection is passed on as it is: each direction ends by itself, a reset stays a
reset. Datagrams of one client are a conversation, which ends with
--udp-idle.

Of the --max-flows places one target gets at most half, so that a target which
does not answer leaves places for the others. Beyond that, connections to it wait,
SOCKS requests for it are refused, and datagrams that would begin a conversation
are dropped. If there is one route and no --socks, its target may have all places.

When all listens, a line on standard error says "ready". SIGINT and SIGTERM end
it: nothing new begins, and what there is may end for as long as --drain says; a
second signal kills. With --json each line of standard output is an object, whose
"event" is "ready", "report" (every --report) or "end", with the counters of every
listener. "ready" also has the device, with the mode that it has got.`,
		Example: `  # a web server of the kernel, at an address of the host
  ringtail proxy --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --publish 80=127.0.0.1:8000

  # the same, and the server gets the addresses of its clients
  ringtail proxy --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --publish '80=127.0.0.1:8000?send-proxy=2'

  # the kernel's clients, out by the host
  ringtail proxy --hal 'tap:rt0?host=10.77.0.1/24' --addr 10.77.0.2/24 --socks 1080 --forward udp/5353=10.77.0.1:53
  curl --socks5-hostname 127.0.0.1:1080 http://10.77.0.1/

  # SOCKS into a WireGuard network, without root; the file has the addresses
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
	fs.StringSliceVarP(&p.forward, "forward", "L", nil, "a `route` [udp/]LISTEN=TARGET from the kernel to the host's network; repeatable")
	fs.StringSliceVarP(&p.publish, "publish", "p", nil, "a `route` [udp/]LISTEN=TARGET from the host to the kernel's network; repeatable")
	fs.StringSliceVarP(&p.socks, "socks", "D", nil, "serve SOCKS 5 at this `address`, or port of 127.0.0.1; repeatable")
	fs.StringVar(&p.user, "socks-user", "", "ask SOCKS clients for `user:password` (in the clear; better given as "+ringtail.EnvName("socks-user")+")")
	fs.BoolVar(&p.cfg.Public, "public", false, "let others than this machine use the kernel's side")
	fs.IntVar(&p.cfg.MaxFlows, "max-flows", 1024, "serve `N` connections and UDP conversations at a time, of all ports together; others wait")
	fs.Var((*secondsFlag)(&p.cfg.Idle), "udp-idle", "end a UDP conversation after so many `seconds` of silence, or a time such as 5m")
	fs.Var((*secondsFlag)(&p.drain), "drain", "`seconds` that connections have to end before they are reset, or a time such as 5m")
	fs.Var((*secondsFlag)(&p.report), "report", "`seconds` between reports of the counters, or a time such as 5m; 0s: only at the end")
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
	if p.user != "" {
		var ok bool
		if p.cfg.User, p.cfg.Password, ok = strings.Cut(p.user, ":"); !ok || p.cfg.User == "" {
			return errors.New("--socks-user: want user:password")
		}
	}
	switch {
	case len(p.forward)+len(p.publish)+len(p.socks) == 0:
		return errors.New("what for? name one at least of --forward, --publish and --socks (see ringtail help proxy)")
	case p.cfg.MaxFlows < 1:
		return fmt.Errorf("--max-flows %d: must be at least 1", p.cfg.MaxFlows)
	case p.cfg.Idle <= 0:
		return fmt.Errorf("--udp-idle %v: must be more than nothing", p.cfg.Idle)
	case p.drain < 0 || p.report < 0:
		return errors.New("--drain and --report must not be negative")
	case p.asJSON && host.cfg.Pcap == "-":
		return errors.New("--json and --pcap -: standard output can be for one of them; name a file")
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
	p.cfg.Host, p.cfg.Logger = host.Net(), flags.cfg.Logger
	px, err := proxy.New(p.cfg)
	if err != nil {
		if errors.Is(err, proxy.ErrConfig) {
			err = asUsage(err)
		}
		return errors.Join(busyPort(err), host.Close())
	}
	p.printReady(px, host)
	err = p.serve(ctx, px)
	return errors.Join(err, p.stop(px, host))
}

// serve serves until ctx ends, and reports meanwhile.
func (p *proxyRun) serve(ctx context.Context, px *proxy.Proxy) error {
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
		fmt.Fprintf(p.con.err, "draining: %d open, for %v at most; a second signal ends them at once\n", open, p.drain)
	}
	ctx, cancel := context.WithTimeout(context.Background(), p.drain)
	defer cancel()
	err := errors.Join(px.Shutdown(ctx), host.Shutdown(ctx))
	if errors.Is(err, context.DeadlineExceeded) {
		fmt.Fprintf(p.con.err, "ringtail: --drain %v is over: %s\n", p.drain, oneLine(err))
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
