// Package ringtail is a userspace TCP/IP stack for Go. A [Host] runs inside your process with its
// own addresses, on a TAP device, an AF_XDP socket, a DPDK port or an in-memory link. It provides
// net.Conn and net.Listener for existing code, and a completion-queue API modelled on Demikernel.
//
// [Open] starts a host from a [Config]. This program serves HTTP on a TAP device:
//
//	host, err := ringtail.Open(ringtail.Config{
//		HAL:    "tap:rt0?host=10.77.0.1/24", // the device; the kernel's end gets 10.77.0.1
//		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
//		Logger: slog.Default(), // receives the warnings
//	})
//	if err != nil { … }
//	defer host.Close()
//	if err := host.Ready(ctx); err != nil { … }
//	ln, err := host.Net().Listen("tcp", ":80") // a net.Listener
//	http.Serve(ln, handler)
//
// To let the operator choose the device, fill the Config from the environment and from flags:
//
//	var cfg ringtail.Config
//	err := cfg.FromEnv(os.LookupEnv)           // RINGTAIL_HAL, RINGTAIL_ADDR, …
//	cfg.RegisterAllFlags("", flag.CommandLine) // --hal, --addr, …
//	flag.Parse()
//
// By default, a host shares nothing with the kernel's network stack. It has its own addresses and
// routes, receives only the packets of its device, and is not protected by the kernel's firewall.
// In a pod or on a cloud machine, which has only one address, set RINGTAIL_HAL=packet:eth0 and
// RINGTAIL_ADDR=kernel. The host then takes only the ports on which the program listens.
//
// In a test, get your hosts from [github.com/ringtail-net/ringtail/ringtailtest]. It connects them in
// memory, in virtual time, by links that lose packets.
//
// # The ten names that matter
//
// [Host] and [Config] are aliases, which go doc does not follow. Their methods and fields are
// documented at [core.Host] and [core.Config]: run "go doc ringtail/core.Host.Ready", for example.
//
//	Config                    what to open: the device (HAL), and its addresses (Addrs or KernelAddrs)
//	Config.RegisterAllFlags   fill a Config from flags
//	Config.FromEnv            fill a Config from RINGTAIL_ variables
//	Open                      start a host
//	Host.Ready                wait until its addresses are usable
//	Host.Net                  Listen, ListenPacket and DialContext, as in package net
//	Host.LibOS                the queue API
//	Host.Stats                connections, routes and dropped packets
//	Host.Shutdown             finish the connections before the process exits
//	ringtailtest.Run          run a test on a bad network, in virtual time
//
// # Where to read on
//
// This package links every driver except WireGuard; DPDK and RDMA also need their build tags. For a
// smaller binary, use package core and import only the drivers that you need.
//
// The other packages that programs use most are:
//
//   - [github.com/ringtail-net/ringtail/api]: the net API ([core.Host.Net]) and the queue API
//     ([core.Host.LibOS]). A program can use both at once.
//   - [github.com/ringtail-net/ringtail/server]: a TCP service that is one function, on an event
//     loop for each core.
//   - [github.com/ringtail-net/ringtail/sim]: deterministic tests of a cluster, with partitions,
//     routers, crashes and disks.
//   - [github.com/ringtail-net/ringtail/gateway]: a userspace router for virtual machines and
//     sandboxes.
//   - [github.com/ringtail-net/ringtail/debug]: connection tables, metrics and packet captures of a
//     running host.
//   - [github.com/ringtail-net/ringtail/stack]: hosts with several interfaces or static routes.
//   - [github.com/ringtail-net/ringtail/hal]: the interface that device drivers implement.
package ringtail

import "github.com/ringtail-net/ringtail/core"

// A Host is a running TCP/IP stack, created by [Open]. Its methods are safe for concurrent use:
//
//	Net()                   the net API: Dial, Listen and ListenPacket
//	LibOS()                 the queue API
//	NewLibOS()              the queue API with a separate completion queue
//	Ready(ctx)              wait until the host's addresses are usable
//	Addrs()                 the current addresses
//	Stats()                 counters, routes and connections
//	Counters()              Stats without the connections, which is cheaper
//	Listeners()             the listening sockets
//	Capture(ctx, w, opts)   start a packet capture
//	SetFaults(spec)         change the injected loss and delay
//	Transport()             the stack underneath both APIs
//	Shutdown(ctx)           wait for connections to finish, then close
//	Close()                 close at once, and reset all connections
//
// Host is an alias of [core.Host], which documents each method:
//
//	go doc github.com/ringtail-net/ringtail/core.Host.Shutdown
type Host = core.Host

// Config configures a host. The zero value is a host without a device, which can connect only to
// itself. Most programs set HAL, and one of Addrs, DHCP and KernelAddrs. The fields are:
//
//	HAL                       the device spec, such as "tap:rt0", "afxdp:eth1" or "kernel:"
//	Device                    an open device, in place of HAL
//	Addrs, Gateways           static addresses and default gateways
//	DHCP, SLAAC               obtain addresses from the network
//	KernelAddrs               share the kernel's addresses, as in a pod or on a cloud machine
//	NoAddressCheck            skip duplicate address detection
//	Names                     DNS servers, search domains and static hosts
//	MTU                       the largest IP packet, in bytes
//	Cores                     how many CPUs the host can use at once
//	Sleep, BlockThread        how the host waits for packets
//	Limits                    limits on memory and connections
//	ReadBuffer, WriteBuffer   TCP buffer sizes, in bytes
//	TCP, Congestion, RACK     the TCP implementation and its algorithms
//	Acked                     let writes complete when the peer has acknowledged them
//	ShutdownGrace             extra time for slow peers in Host.Shutdown
//	Name, Logger, Verbose     logging
//	Pcap                      a file for a packet capture
//	Faults, Seed, Strict      fault injection and memory checks, for tests
//
// These methods fill a Config from the operator's settings:
//
//	FromEnv, FromEnvWithPrefix               read the RINGTAIL_ environment variables
//	RegisterAllFlags                         define --hal, --addr and all other flags
//	RegisterFlags, RegisterFlagsWithPrefix   define a fixed subset; prefer RegisterAllFlags
//
// Config is an alias of [core.Config], which documents each field and its default:
//
//	go doc github.com/ringtail-net/ringtail/core.Config
type Config = core.Config

// AutoCores, as the value of Config.Cores, selects as many cores as GOMAXPROCS and the device's
// queues allow.
const AutoCores = core.AutoCores

// ErrConfig is wrapped by every error from [Open] and Config.FromEnv. It is the same value as
// [core.ErrConfig].
var ErrConfig = core.ErrConfig

// Open opens the device that c names and starts a host on it. The caller must close the host. Open
// does not wait for the network; call Host.Ready for that. All errors wrap [ErrConfig].
//
// Open is [core.Open] with all portable drivers linked. WireGuard needs a separate import of
// [github.com/ringtail-net/ringtail/hal/wgquick].
func Open(c Config) (*Host, error) { return core.Open(c) }

// EnvName returns the name of the environment variable for a flag: RINGTAIL_MAX_CONNS for max-conns.
func EnvName(flag string) string { return core.EnvName(flag) }
