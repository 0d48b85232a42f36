// Package core is package ringtail without drivers: a program links only those that it imports. It is
// for programs that should be small.
//
//	import (
//		"github.com/ringtail-net/ringtail/core"
//		_ "github.com/ringtail-net/ringtail/hal/tap"
//	)
//
//	host, err := core.Open(core.Config{
//		HAL:   "tap:rt0?host=10.77.0.1/24",
//		Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
//	})
//	if err != nil { … }
//	defer host.Close()
//	ln, err := host.Net().Listen("tcp", ":80") // a net.Listener
//
// The types of package ringtail are those of this package, so both can be used in one program.
//
// The trap: the operator can choose only among the linked drivers, and kernel:, which needs no
// import. With another driver Open fails, and the error names the import that is missing.
package core

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/internal/transports"
	"github.com/ringtail-net/ringtail/stack"
)

// A Host is a running host. All methods are safe for concurrent use.
type Host struct {
	name  string
	addrs []netip.Prefix // configured
	stack *stack.Host    // nil with kernel: or rdma:
	lib   *api.LibOS
	log   *slog.Logger  // for warnings; may be nil
	grace time.Duration // Config.ShutdownGrace
	pcap  func() error  // closes the capture, once; nil: there is none

	transport transports.Host // nil with a stack
	streams   string          // the name of a transport whose streams are not TCP

	names *leasedNames // nil: all names are configured
}

// Open opens the device, with the faults and the capture of c, and starts a host on it. The
// caller closes the host. All errors wrap [ErrConfig].
func Open(c Config) (*Host, error) {
	h, err := open(c)
	if err != nil {
		if c.Device != nil {
			err = errors.Join(err, c.Device.Close())
		}
		return nil, configError{err}
	}
	return h, nil
}

func open(c Config) (*Host, error) {
	faults, err := c.validate()
	if err != nil {
		return nil, err
	}
	if c.hostsSkipped != "" {
		c.flags.warn(c.logger(), c.hostsSkipped)
	}
	h := &Host{name: c.Name, addrs: slices.Clone(c.Addrs), log: c.flags.hostLogger(c.logger()), grace: c.ShutdownGrace}
	if t := c.transport(); t != nil {
		return h, h.openTransport(c, t)
	}
	c.warnOwnGateway()
	config := c.stackConfig()
	config.Logger = c.flags.hostLogger(config.Logger)
	var dev hal.Device
	var hint string // for an error of the stack
	if c.hasDevice() {
		if dev, err = h.openDevice(c, faults); err != nil {
			return nil, errors.Join(err, h.closePcap())
		}
		if err := c.takeProposal(dev, &config); err != nil {
			return nil, errors.Join(err, dev.Close(), h.closePcap())
		}
		h.addrs, hint = slices.Clone(c.Addrs), c.mtuHint(dev)
		config.Interfaces = []stack.Interface{{Device: dev, Addrs: c.Addrs, DHCP: c.DHCP, SLAAC: c.SLAAC, MTU: c.MTU}}
	}
	config.Cores = c.coresFor(dev)
	if h.stack, err = stack.New(config); err != nil { // New has closed the device
		return nil, errors.Join(fmt.Errorf("%w%s", err, hint), h.closePcap())
	}
	if !c.hasDevice() {
		c.flags.warnWithoutDevice(config.Logger)
	}
	h.lib = api.New(h.stack, api.Config{Logger: c.logger(), Strict: c.Strict, Names: c.Names})
	if c.DHCP || c.SLAAC {
		own := h.Net().Names() // a copy
		h.names = &leasedNames{configured: own, stored: own, done: make(chan struct{})}
		go h.names.follow(h)
	}
	return h, nil
}

// openDevice opens the device, unless it is open, and wraps it for pacing, faults and the capture.
// It opens the capture first, so that a wrong file name opens no device.
func (h *Host) openDevice(c Config, faults wrap.Faults) (dev hal.Device, err error) {
	var capture *pcapng.Writer
	if c.Pcap != "" {
		file, err := wrap.OpenPcap(c.Pcap)
		if err != nil {
			return nil, err
		}
		capture = pcapng.NewWriter(file, "ringtail")
		h.pcap = sync.OnceValue(func() error {
			if err := capture.Close(); err != nil {
				return fmt.Errorf("the capture is incomplete: %w", err)
			}
			return nil
		})
	}
	if dev = c.Device; dev == nil {
		if dev, err = c.openHAL(); err != nil {
			return nil, err
		}
	}
	if c.Sleep != 0 {
		dev = wrap.Pace(dev, c.Sleep)
	}
	if c.Faults != "" {
		dev = wrap.Inject(dev, wrap.InjectOptions{Faults: faults, Seed: c.Seed})
	}
	if capture != nil {
		log := c.logger()
		dev = wrap.Pcap(dev, capture, wrap.PcapOptions{Failed: func(err error) {
			c.flags.warn(log, fmt.Sprintf("the capture ends here, and the host continues: %v", err))
		}})
	}
	return dev, nil
}

func (h *Host) closePcap() error {
	if h.pcap == nil {
		return nil
	}
	return h.pcap()
}

// Ready waits until the host has its addresses and can use them. That takes a second or more,
// because addresses are checked for duplicates. Configured IPv4 addresses take no time on a wire
// in memory or on a TUN device. After Ready the name servers of DHCP and SLAAC are in use too.
// Ready fails if another host has one of the addresses. If ctx ends first, the error names what is
// missing.
func (h *Host) Ready(ctx context.Context) error {
	if h.transport != nil {
		return ctx.Err()
	}
	err := h.stack.Ready(ctx)
	if err == nil && h.names != nil {
		h.names.apply(h) // a caller can dial by name after Ready
	}
	return err
}

// Addrs returns the current addresses of the host on its device: first those that were
// configured, then those by DHCP and SLAAC. With kernel: or rdma: and no configured address it returns
// those of the machine.
func (h *Host) Addrs() []netip.Prefix {
	if h.transport != nil {
		return h.machineAddrs()
	}
	addrs := slices.Clone(h.addrs)
	leases, _ := h.stack.Leases()
	for _, l := range leases {
		addrs = append(addrs, l.Addrs...)
	}
	return addrs
}

// LibOS returns the queue API.
func (h *Host) LibOS() *api.LibOS { return h.lib }

// NewLibOS returns another LibOS on this host, with descriptors and a completion queue of its own:
// one for each queue server. Its Exit leaves the host open. See [api.LibOS.NewLibOS].
func (h *Host) NewLibOS() *api.LibOS { return h.lib.NewLibOS() }

// Net returns the net API.
func (h *Host) Net() *api.Net { return h.lib.Net() }

// Transport returns the transport that executes the ops of both APIs. Another host's LibOS can
// make queues on it ([api.LibOS.SocketOn]), so that one goroutine waits for several hosts. The
// transport belongs to this host, which closes it.
func (h *Host) Transport() api.Transport {
	if h.transport != nil {
		return h.transport
	}
	return h.stack
}

// Stats returns the host's current counters, routes and name servers. With kernel: or rdma: it has only
// the connections and the name servers that were configured.
func (h *Host) Stats() stack.Stats {
	if h.transport != nil {
		return h.withNames(h.transportStats())
	}
	return h.withNames(h.stack.Stats())
}

// Counters returns [Host.Stats] without the lists of connections, and on a device is much cheaper if there are many: see
// [stack.Host.Counters].
func (h *Host) Counters() stack.Stats {
	if h.transport != nil {
		s := h.Stats()
		s.Conns = nil
		return s
	}
	return h.withNames(h.stack.Counters())
}

// Listeners returns the TCP sockets that listen and the datagram sockets that have no peer: see [stack.Host.Listeners].
func (h *Host) Listeners() []stack.ConnStats {
	if h.transport == nil {
		return h.stack.Listeners()
	}
	return slices.DeleteFunc(h.transportStats().Conns, func(c stack.ConnStats) bool {
		return c.State != "LISTEN" && (c.State != "" || c.Peer.Port() != 0)
	})
}

func (h *Host) withNames(s stack.Stats) stack.Stats {
	servers, search := h.Net().NameServers()
	s.NameServers, s.Search = append([]netip.AddrPort{}, servers...), append([]string{}, search...) // lists in JSON, not null
	return s
}

// Capture starts to record the packets of a host that runs already: see [stack.Host.Capture]. It fails with kernel: and rdma:,
// which have no packets.
func (h *Host) Capture(ctx context.Context, w *pcapng.Writer, o wrap.PcapOptions) (ended <-chan struct{}, err error) {
	if h.transport != nil {
		return nil, errors.New("a host on kernel: or rdma: has no packets of its own; use tcpdump")
	}
	return h.stack.Capture(ctx, w, o)
}

// SetFaults replaces the faults of a running host's link by a spec such as "drop=5%,delay=40ms", or removes them by
// "off": see [stack.Host.SetFaults]. It fails unless the host was opened with [Config].Faults, which may be "off".
// [Host.Stats] has the current faults in the statistics of the interface.
func (h *Host) SetFaults(spec string) error {
	if h.transport != nil {
		return errors.New("a host on kernel: or rdma: has no link of its own; start it on a device, with --faults off (Config.Faults)")
	}
	return h.stack.SetFaults(spec)
}

// Close ends the host at once: connections are reset, the device is closed and the capture is
// complete. Pending calls of the net API fail with [net.ErrClosed], and pending ops of the queue API
// with ECANCELED. If the capture could not be written, the error reports that. Close may be called
// more than once.
//
// Close waits up to 5 s until the device has sent the resets. If packets are left, the error counts them.
//
// With kernel: a connection of the queue API that has no pending push is closed as by
// [api.LibOS.Close]. The operating system still sends the bytes that it has accepted. Calls on
// connections that the net API has accepted fail with other errors, and on other systems than Linux
// Close does not end these connections: see [github.com/ringtail-net/ringtail/kernel.Host.Close].
//
// With rdma: Close first waits up to 5 s for the acknowledgement of accepted bytes.
func (h *Host) Close() error {
	err := errors.Join(h.lib.Exit(), h.closePcap())
	if h.names != nil {
		<-h.names.done
	}
	return err
}

// Shutdown closes the host when its connections have ended. First it closes all listeners: a
// server's Accept returns [net.ErrClosed], and connections that wait to be accepted are reset.
// Open connections continue, and new ones can be dialed. Shutdown waits until the program has
// closed every TCP connection, and the peer has acknowledged all data and the end. It does not
// wait for TIME-WAIT. Then it closes the host.
//
// Shutdown does not wait for idle connections that the host has dialed, such as those of pools,
// and resets them. They have no unacknowledged or unread bytes, and were not used for 0.5 s, or
// for 5 s if the last use was a write. A connection to a slow peer looks the same, so
// [Config].ShutdownGrace adds to both times. Resetting idle connections is no error, but a warning in the
// log names those on which a read was pending. With kernel: it names those whose last use was a write.
//
// If ctx ends first, the connections that are left are reset. The error then names them,
// and wraps that of ctx. If the host is closed meanwhile, the error is [net.ErrClosed]. With
// kernel: or rdma: there is no such error. Shutdown may be called more than once; on a closed host it
// returns nil.
//
// A server has idle connections, which only the server itself can close. So shut it down first,
// with the same context:
//
//	err := errors.Join(server.Shutdown(ctx), host.Shutdown(ctx))
//
// With kernel: Shutdown waits only until the program has closed its connections. The operating
// system delivers the data. See [github.com/ringtail-net/ringtail/kernel.Host.Drain].
func (h *Host) Shutdown(ctx context.Context) error {
	drain := h.stack.Drain
	if h.transport != nil {
		drain = h.transport.Drain
	}
	s := &draining.Shutdown{Grace: h.grace}
	err := drain(draining.NewContext(ctx, s))
	if len(s.Waiting) > 0 && h.log != nil {
		h.log.Warn("the shutdown resets idle connections that may be waiting for a response. That is harmless for those of pools; "+
			"for others, finish the requests first or set Config.ShutdownGrace", "count", len(s.Waiting), "connections", draining.Names(s.Waiting))
	}
	return errors.Join(err, h.Close())
}
