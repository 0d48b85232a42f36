package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/load"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/spelling"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

const (
	maxLoadConnections = 65535 // each needs a port
	maxLoadSize        = 64 << 20
	maxLoadDatagram    = 65535 - 20 - 8 // after the headers of IPv4 and UDP
)

type loadCommand struct {
	con     console
	host    hostFlags
	cfg     load.Config
	size    string // as the user has spelled it
	address string // the server's name or IP address, with a port
	asJSON  bool
}

func newLoad(con console) *cobra.Command {
	l := loadCommand{con: con, cfg: load.Config{Duration: 10 * time.Second}}
	c := &cobra.Command{
		Use:   "load ADDRESS --hal SPEC [--addr CIDR]",
		Short: "Measure a device's request rate and latency against ringtail serve",
		Long: `Load sends requests to the echo service of "ringtail serve", or to any other echo server,
and checks every byte of the responses. ADDRESS is an IP address or a name, with an optional
port. The default port is 7. At the end, or after an interrupt, load prints the rate, the
percentiles of the latency, and the drops and retransmissions of its own host. It also
reports if it was itself the bottleneck.

With --cores, load runs a loop on each core that gets a connection, and also prints each core's
share. -c, --rate and the other figures remain totals.

Each connection sends its next request when the response has arrived, so -c 1 measures the
round-trip latency. With --rate, requests follow a fixed schedule, and their latency includes
any wait for a free connection. At the end, load waits up to one second for responses. TCP
requests that are still unanswered, or were due but unsent, count in the latency with their age.

A datagram is lost if it has no response after one second, and does not count in the latency.
With --rate, a loss delays no other datagram. Without --rate, the socket waits for that second.

The exit code is 1 after a wrong byte or a failed connection, if no response arrives, or if
the run ends with a TCP connection that owes a response and has been silent for five seconds.
Lost datagrams, and a stall that ends, do not change the exit code.`,
		Example: `  # on two machines
  ringtail serve --hal afxdp:eth1 --addr 10.77.0.2/24
  ringtail load 10.77.0.2 --hal afxdp:eth1 --addr 10.77.0.3/24

  # from the kernel's sockets, without root
  ringtail load 10.77.0.2 --hal kernel: -c 8 --size 64K
  ringtail load 10.77.0.2 --hal kernel: --udp --rate 20000 --json`,
		Args: nArgs(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := l.parse(args[0]); err != nil {
				return err
			}
			return l.run(c.Context())
		},
	}
	l.host.register(c, con)
	fs := c.Flags()
	fs.IntVarP(&l.cfg.Connections, "connections", "c", 64, "use `N` connections or UDP sockets in total")
	fs.StringVarP(&l.size, "size", "s", "64", "size of each request and response in `bytes`, such as 1400 or 64K")
	fs.VarP((*secondsFlag)(&l.cfg.Duration), "duration", "d", "length of the run, in `seconds` or as a duration such as 2m")
	fs.IntVarP(&l.cfg.Rate, "rate", "r", 0, "send `N` requests per second in total (default: as many as possible)")
	fs.BoolVarP(&l.cfg.UDP, "udp", "u", false, "use UDP instead of TCP")
	jsonFlag(c, &l.asJSON)
	return c
}

// parse checks the flags, and sets the size and the address.
func (l *loadCommand) parse(address string) error {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		name, port = strings.Trim(address, "[]"), "7"
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || !isHost(name) {
		return usageError("ADDRESS must be an address or a name with an optional port, such as 10.77.0.2 or [fd00::2]:8007, not %q", address)
	}
	l.address = net.JoinHostPort(name, port)
	maxSize := maxLoadSize
	if l.cfg.UDP {
		maxSize = maxLoadDatagram
	}
	l.cfg.Size, err = spelling.Size(l.size)
	switch {
	case err != nil || l.cfg.Size < load.MinSize || l.cfg.Size > maxSize:
		return usageError("--size %s: must be from %d to %d bytes", l.size, load.MinSize, maxSize)
	case l.cfg.Connections < 1 || l.cfg.Connections > maxLoadConnections:
		return usageError("--connections %d: must be from 1 to %d", l.cfg.Connections, maxLoadConnections)
	case l.cfg.Duration <= 0:
		return usageError("--duration %v: must be positive", l.cfg.Duration)
	case l.cfg.Rate < 0:
		return usageError("--rate %d: must not be negative", l.cfg.Rate)
	case sharesKernelAddrs(l.host.cfg):
		return usageError("with --addr kernel, outgoing connections bypass the device: use --hal kernel:, or give the host an address of its own")
	}
	return nil
}

// sharesKernelAddrs reports whether cfg describes a host that has a device, and the kernel's addresses.
func sharesKernelAddrs(cfg ringtail.Config) bool {
	spec, err := hal.ParseSpec(cfg.HAL) // it fails for kernel:, which is no device
	return err == nil && (cfg.KernelAddrs || spec.Text(sharedaddr.Key, "") != "")
}

func (l *loadCommand) run(ctx context.Context) error {
	l.con = moveOutput(l.host.cfg.Pcap, l.con)
	host, err := l.host.open(ctx, l.con)
	if err != nil {
		return err
	}
	if host == nil {
		return context.Cause(ctx)
	}
	if err = l.measure(ctx, host); err != nil {
		err = fmt.Errorf("load %s: %w", l.address, explainAlone(err, host))
	}
	// The server would keep the connections if the device closed before it has sent their FINs.
	closing, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = host.Shutdown(closing) // a server that is gone does not change the result
	return errors.Join(err, host.Close())
}

// measure runs the load, and prints the report if any request was sent.
func (l *loadCommand) measure(ctx context.Context, host *ringtail.Host) (err error) {
	if l.cfg.Server, err = resolve(ctx, host.Net(), "udp", l.address); err != nil {
		return err
	}
	progress := newProgress(l.con)
	progress.show("connecting to %v", l.cfg.Server)
	l.cfg.Progress = func(elapsed time.Duration, responses int64) {
		progress.show("%v of %v: %s responses", elapsed.Truncate(time.Second), l.cfg.Duration, withCommas(responses))
	}
	cores := host.LibOS().PerCore()
	for _, core := range cores {
		defer core.Exit()
	}
	result, err := load.RunLoops(ctx, cores, l.cfg)
	progress.end()
	err = explainLoad(err)
	if result.Requests == 0 {
		return err
	}
	report := newLoadReport(l.cfg, result, host, err)
	if l.asJSON {
		return errors.Join(err, writeJSON(l.con.out, report))
	}
	return errors.Join(err, report.write(l.con.out))
}

// explainLoad adds the remedy to an error of a run.
func explainLoad(err error) error {
	var remedy string
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		remedy = "start ringtail serve there; on kernel: without root, its echo has the port 8007"
	case errors.Is(err, load.ErrNoResponse), errors.Is(err, syscall.EHOSTUNREACH):
		remedy = "check the path with ringtail ping, and read the server's warnings"
	case errors.Is(err, load.ErrWrongData):
		remedy = "if that port is an echo service, capture both ends with --pcap to see where the bytes change"
	case errors.Is(err, syscall.EMFILE):
		remedy = "raise ulimit -n, or lower --connections"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		remedy = "each connection needs a local port, so lower --connections"
	default:
		return err
	}
	return fmt.Errorf("%w (%s)", err, remedy)
}
