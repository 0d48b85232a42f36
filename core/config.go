package core

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/transports"
	"github.com/ringtail-net/ringtail/stack"
)

// Config describes a host. The zero value is a host without a device, which can connect to
// itself only. Set its fields, or call [Config.RegisterAllFlags] and [Config.FromEnv], or both.
// Package encoding/json writes and reads it, without Device, Logger and Names.Known.
type Config struct {
	// HAL names the device, as driver:target?key=value&… (see
	// [hal.ParseSpec]). Empty: the host has none. "kernel:" means the operating
	// system's own sockets instead of a device. The net API then returns those of package
	// net, and Addrs is empty or has one address of the machine, to listen on. "rdma:" is
	// the same with streams over RDMA devices: see package rdma.
	HAL string

	// Device is an open device, for programs that have one of their own. Then HAL is empty.
	// Open takes it over: the host closes it, and Open does if it fails.
	Device hal.Device `json:"-"`

	// Name appears in errors, logs and statistics. Empty: "host".
	Name string

	// Addrs are the addresses on the device, each with the prefix length of its link.
	// Gateways are the default routers, at most one of each family. Each must be link-local
	// or in the prefix of an address. The router of a /32 or /128 can have any address.
	// A device may propose addresses, routes and name servers, as WireGuard does from its file
	// ([hal.Proposer]). Addrs, Gateways, Names and MTU take precedence.
	Addrs    []netip.Prefix
	Gateways []netip.Addr

	// DHCP and SLAAC get further addresses from the network: one of IPv4 from a DHCP server,
	// and those of IPv6 from router advertisements. Routes and name servers come with them.
	// Hosts that share a link address need different names. See [stack.Interface].
	DHCP, SLAAC bool

	// Names are the DNS servers and known hosts of the net API. If there are no servers, or
	// no search domains, the current ones by DHCP or SLAAC are used, until the program calls
	// SetNames.
	Names api.Names

	// Cores is on how many processors the host can work at once: up to [stack.MaxCores], or [AutoCores].
	// Zero: one. Each core gets a queue of the device, unless the spec has a number of queues. With fewer
	// queues than cores the host works too, but more slowly.
	Cores int `json:",omitempty"`

	// MTU is the length, in bytes, of the longest IP packet. Zero: the
	// device's.
	MTU int

	// Sleep chooses how the host waits for packets. Zero: it sleeps until one arrives. While
	// packets follow each other closely, it polls for a moment before it sleeps. The
	// device's spec may choose another way. Above zero: wake-ups are at least that far apart,
	// which adds latency and saves work if many packets arrive. More than a millisecond
	// counts as a millisecond; the flag --sleep refuses it. Below zero: the host never
	// sleeps, and uses a whole processor.
	Sleep time.Duration

	// BlockThread makes waits cheaper for goroutines that are locked to their threads, as in a
	// library that C calls: see [stack.Config].
	BlockThread bool `json:",omitempty"`

	// ShutdownGrace makes [Host.Shutdown] wait longer for slow peers of dialed connections. It is added to the time after
	// which such a connection is idle: 5 s after a write, and otherwise 0.5 s. Open connections of pools then delay Shutdown
	// by that time too. It must not be negative.
	ShutdownGrace time.Duration `json:",omitempty"`

	// Limits limit the memory and connections that peers can use. Zero fields have defaults.
	Limits stack.Limits

	// ReadBuffer and WriteBuffer are the sizes, in bytes, of a new TCP
	// socket's buffers. Zero: 1 MiB each.
	ReadBuffer, WriteBuffer int

	// TCP selects the implementation of TCP: "ringtail" or "gvisor".
	// Empty: Ringtail's, but gVisor's in a program that links package gvisorlink.
	TCP string

	// Congestion is the congestion control of new sockets: "cubic", "bbr" or "reno". gVisor's
	// TCP has no BBR. Empty: "cubic", but "reno" on gVisor's TCP.
	Congestion string

	// RACK turns on RFC 8985 loss detection in gVisor's TCP. Ringtail's always has it. Off by
	// default, because gVisor can stall a transfer for ever with it: see [stack.Config].
	RACK bool

	// NoAddressCheck turns off the check whether another host of the link has an address
	// already. See [stack.Config].
	NoAddressCheck bool

	// Acked allows the socket option [api.Acked], with which pushes and writes complete when
	// the peer has acknowledged them. On gVisor's TCP it makes each received segment more
	// expensive: see [stack.Config].
	Acked bool

	// Strict makes misuse of memory on the queue API panic, and tracks all buffers. It is for
	// tests: see [api.Config].
	Strict bool

	// Faults are the faults of a simulated bad link, such as losses and delays (see
	// [wrap.ParseFaults]). Seed seeds their random choices. Empty: none. With any other text, also
	// "off", [Host.SetFaults] can change them later, and the host is slower: it copies each wire frame.
	Faults string
	Seed   uint64

	// Pcap is the name of a file for a capture in the format pcapng. It has the frames that the
	// host receives after the faults, and sends before them. It may be a pipe; "-" is standard
	// output. Empty: there is no capture. If a write fails, as on a full disk, the capture ends and
	// the host continues. That is logged at once, and Close returns the error.
	Pcap string

	// Logger gets the log. Nil: there is none, unless Verbose is set, which logs everything to
	// standard error.
	Logger  *slog.Logger `json:"-"`
	Verbose bool

	flags        definedFlags
	hostsSkipped string // a warning about mistakes in the file of --hosts; empty: there are none
}

// ErrConfig is wrapped by every error of [Open] and of [Config.FromEnv]: the Config is wrong, or
// impossible on this machine. The text names the remedy if there is one.
var ErrConfig = errors.New("bad configuration")

var errNoAddress = errors.New("which address? the host has none on its device (Config.Addrs, --addr): give it one, as in 10.77.0.2/24 or fd00::2/64, or have it ask for one: dhcp, slaac")

// A configError wraps ErrConfig without adding to the text.
type configError struct{ error }

func (e configError) Unwrap() error        { return e.error }
func (e configError) Is(target error) bool { return target == ErrConfig }

// validate checks all fields that can be checked without the device, except those that package
// stack checks, such as limits.
func (c *Config) validate() (wrap.Faults, error) {
	faults, err := wrap.ParseFaults(c.Faults)
	if err == nil {
		err = c.validateSpec()
	}
	switch {
	case err != nil:
		return faults, err
	case c.Cores < AutoCores || c.Cores > stack.MaxCores:
		return faults, fmt.Errorf("%d cores (Config.Cores, --cores): must be from 1 to %d, or auto", c.Cores, stack.MaxCores)
	case c.ShutdownGrace < 0:
		return faults, fmt.Errorf("a grace of %v (Config.ShutdownGrace): must not be negative", c.ShutdownGrace)
	case c.Device != nil && c.HAL != "":
		return faults, fmt.Errorf("which device? there are an open one (Config.Device) and %s (Config.HAL, --hal, RINGTAIL_HAL): leave one out", c.HAL)
	case c.transport() != nil:
		return faults, errors.Join(c.validateTransport(c.transport()), c.Names.Validate())
	case !c.hasDevice() && (c.hasAddr() || len(c.Gateways) > 0 || c.MTU != 0 || c.Faults != "" || c.Pcap != ""):
		return faults, errors.New("which device? the host has none (Config.HAL, --hal, Config.Device): name one, as in tap:rt0?host=10.77.0.1/24 or loopback:lan")
	case c.hasDevice() && !c.hasAddr() && !c.deviceProposes():
		return faults, errNoAddress
	}
	if err := c.Names.Validate(); err != nil {
		return faults, err
	}
	return faults, c.validateGateways()
}

// hasDevice reports whether the host has a device, open or named.
func (c *Config) hasDevice() bool { return c.Device != nil || c.HAL != "" }

// hasAddr reports whether an address is configured, or a way to get one.
func (c *Config) hasAddr() bool { return len(c.Addrs) > 0 || c.DHCP || c.SLAAC }

func (c *Config) validateGateways() error {
	families := map[bool]netip.Addr{}
	for _, g := range c.Gateways {
		is4 := g.Unmap().Is4()
		if other, ok := families[is4]; ok {
			return fmt.Errorf("gateways %v and %v: there can be one for each of IPv4 and IPv6", other, g)
		}
		families[is4] = g
	}
	return nil
}

// validateSpec checks that HAL names a driver, with keys that it has, and that the host and the kernel's end have
// different addresses.
func (c *Config) validateSpec() error {
	if t, err := transports.Find(c.HAL); c.HAL == "" || t != nil || err != nil {
		return err
	}
	spec, err := hal.ParseSpec(c.HAL)
	if err != nil && c.meantTransport() != "" {
		return fmt.Errorf("%w (did you mean %s:?)", err, c.meantTransport())
	}
	if err != nil {
		return err
	}
	for _, kernel := range spec.Prefixes("host") {
		for _, ours := range c.Addrs {
			if kernel.Addr() == ours.Addr() {
				return fmt.Errorf("address %v is given to the kernel's end by host=; give the host another one", ours.Addr())
			}
		}
	}
	return nil
}

// driverHasKey reports whether the driver of a spec accepts a key.
func driverHasKey(spec hal.Spec, key string) bool {
	return slices.ContainsFunc(hal.Drivers(), func(d hal.Driver) bool {
		return d.Name == spec.Driver && slices.ContainsFunc(d.Keys, func(k hal.Key) bool { return k.Name == key })
	})
}

// mtuHint returns the remedy, for the end of an error, if MTU is above the device's and the spec can raise that.
func (c *Config) mtuHint(dev hal.Device) string {
	spec, _ := hal.ParseSpec(c.HAL) // the zero spec for an open device
	switch {
	case c.MTU <= dev.Info().MTU || !driverHasKey(spec, "mtu"):
		return ""
	case spec.Text("mtu", "") != "":
		return "; to raise that, change mtu= in its spec (Config.HAL, --hal)"
	case strings.Contains(c.HAL, "?"):
		return fmt.Sprintf("; to raise that, add &mtu=%d to its spec (Config.HAL, --hal)", c.MTU)
	}
	return fmt.Sprintf("; to raise that, add ?mtu=%d to its spec (Config.HAL, --hal)", c.MTU)
}

func (c *Config) logger() *slog.Logger {
	if c.Logger == nil && c.Verbose {
		return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	return c.Logger
}

// stackConfig returns the configuration of the stack, without the device.
func (c *Config) stackConfig() stack.Config {
	return stack.Config{
		Name: c.Name, Routes: c.routes(), Limits: c.Limits, ReadBuffer: c.ReadBuffer, WriteBuffer: c.WriteBuffer,
		TCP: c.TCP, Congestion: c.Congestion, RACK: c.RACK, NoAddressCheck: c.NoAddressCheck, Acked: c.Acked,
		BlockThread: c.BlockThread, Logger: c.logger(),
	}
}

// routes returns the default routes.
func (c *Config) routes() []stack.Route {
	var routes []stack.Route
	for _, g := range c.Gateways {
		all := netip.PrefixFrom(netip.IPv6Unspecified(), 0)
		if g.Unmap().Is4() {
			all = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
		}
		routes = append(routes, stack.Route{To: all, Via: g.Unmap()})
	}
	return routes
}
