// Package tap is the driver for TAP devices. A TAP device is a virtual Ethernet link between this
// program and the operating system. Use it to serve clients on the same machine, such as curl,
// without a NIC.
//
//	import _ "github.com/ringtail-net/ringtail/hal/tap"
//
//	// The kernel's end is the interface rt0, with the address 10.77.0.1. The
//	// Ringtail host needs a different address on the same subnet.
//	dev, err := hal.Open("tap:rt0?host=10.77.0.1/24")
//	if err != nil { … } // the error names the remedy
//	defer dev.Close()   // removes rt0
//
// The link has two ends, each with its own MAC address and IP addresses. The key host= and the
// output of ip-address(8) refer to the kernel's end. If both ends have the same address, neither
// can reach the other.
//
// Besides Linux, only Windows is supported, through OpenVPN's TAP adapter and with one packet per
// system call; see [Open].
//
// # Privileges
//
// If the interface does not exist, Open creates it, which requires CAP_NET_ADMIN. Close then
// removes the interface, unless the spec includes persist. If the interface exists, Open uses it
// and leaves its owner, persistence and MTU unchanged; Close removes only the addresses that host=
// added. To run without privileges, have root create the interface once:
//
//	ip tuntap add dev rt0 mode tap user alice
//	ip address add 10.77.0.1/24 dev rt0 && ip link set rt0 txqueuelen 4096 up
//
// Alternatively, a privileged process can open the device and pass on the file descriptor:
// tap:?fd=3.
//
// # Offloads and queues
//
// On Linux, the driver exchanges GSO packets with virtio-net headers and partial checksums, so one
// system call carries up to 64 KiB of TCP or UDP payload. Bulk throughput is about ten times that
// of vnet=off. Close turns the offloads of a persistent interface off again, because the next
// program may not expect partial checksums. If you inherit only some of its queues, they stay on.
//
// Linux queues its ACKs for you during your writes. So that they don't overflow, Tx refuses frames for up
// to 250 ms while many packets wait for Rx. If you use the device without a host, keep calling Rx.
//
// Each queue is a separate file descriptor, and the kernel distributes connections over the queues.
// Other processes can open further queues of a multi-queue interface. A host needs all the queues,
// so in that case [hal.SetLocal], which a host calls at startup, fails with EBUSY.
//
// Packets from the kernel are queued until the program reads them. When the queue is full they are
// dropped, which [hal.StatsOf] counts as rx-queue-full. An interface that the driver creates has a
// queue of 4096 packets, which is enough for 2,000 connections that send at once. The kernel's
// default of 1000 packets is too short for 1,000 connections.
//
// With several queues, the kernel moves a conversation to the queue on which the host responds, so
// later datagrams may overtake the first ones. With CAP_BPF, the driver prevents that with a steering
// program, which it detaches at Close. Without the capability, or with fd=, it warns. Use one queue
// then, or set steer=off to accept the reordering. Descriptors that are passed with fd= are not checked
// for other hosts.
package tap

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/speckey"
	"github.com/ringtail-net/ringtail/internal/base/udpgso"
)

// Limits of the kernel: the range of MTUs of a TAP (RFC 791 requires 68; the maximum is 65535
// less the Ethernet header), and MAX_TAP_QUEUES.
const (
	minMTU    = 68
	maxMTU    = 65535 - hal.EthernetHeaderLen
	maxQueues = 256
)

// defaultMTU is the MTU of Ethernet and of a new TAP.
const defaultMTU = 1500

// Config describes the device to open. The zero value creates an interface with a name that the
// kernel chooses, which Close removes.
type Config struct {
	// Name is the name of the interface, which is created if it does not exist. The
	// kernel replaces "%d", as in "rt%d", by the first free number. Empty means "rt%d",
	// or with FDs the interface of the descriptors.
	Name string

	// Hosts are addresses for the kernel's end. If there are any, the interface is
	// also brought up. Close removes the addresses that Open added, unless Open
	// created the interface to persist.
	Hosts []netip.Prefix

	// Persist and Owner apply to an interface that is created. With Persist it
	// outlives the device. Owner is the name or number of a user who may open it
	// later.
	Persist bool
	Owner   string

	// Queues is the number of queues, each with its own descriptor. 0: 1.
	Queues int

	// Steer replaces the kernel's choice of a queue by a BPF program: a TCP segment arrives at a
	// queue that depends on its ports, and every other packet at the first queue. A conversation then
	// never changes its queue, so its packets stay in order. The kernel also keeps no table of
	// conversations, which costs time for each packet in both directions.
	//
	// Close detaches the program. Open replaces or detaches a program that the interface still has,
	// unless another process has queues of the interface. Steer needs CAP_BPF, and has no effect
	// with FDs. In these cases the device works without the program, and has a [hal.Info.Warning].
	Steer bool

	// Plain turns off GSO packets and checksum offload.
	Plain bool

	// NoUDPGSO removes [hal.USO] from the transmit offloads, so that a host sends each datagram as a
	// separate packet. Set it if batches of datagrams arrive corrupted or not at all.
	//
	// On Linux 7.0, which can corrupt UDP GSO packets, they are off even without this field. To turn
	// them on there, open a spec with udp-gso=on.
	NoUDPGSO bool

	// NetNS is the network namespace of the interface: a name of
	// ip-netns(8), or a path such as /proc/4711/ns/net. Empty: the namespace of
	// the calling thread.
	NetNS string

	// FDs are open descriptors of one TAP, one for each queue, inherited from a
	// privileged process. Open makes them non-blocking and close-on-exec. If it
	// succeeds, the device owns them, and Close closes them. On a persistent interface,
	// Close also turns offloads off that Open has turned on. FDs exclude Hosts,
	// Persist, Owner, Queues and NetNS.
	FDs []int

	// MTU is set on an interface that is created. An interface that exists must
	// have this MTU already. 0: the MTU of the interface.
	MTU int

	// MAC is the host's MAC address. Zero: an address derived from the name, the
	// namespace and the machine, so that it is the same each time while the namespace
	// exists.
	MAC hal.MAC

	udpGSO udpgso.Rule
}

// Open opens a TAP. An error is one line that names the remedy. It wraps the system's errno,
// hal.ErrNotSupported if the system or the build lacks a feature, or hal.ErrSpec if c is not valid.
//
// On Windows, Name is the name of a TAP adapter as the control panel shows it (empty: the first),
// and of the other fields only MTU and MAC are supported.
func Open(c Config) (hal.Device, error) {
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", hal.ErrSpec, err)
	}
	return open(c)
}

func init() {
	hal.Register(hal.Driver{
		Name:    "tap",
		Summary: "a virtual Ethernet link to this machine's kernel (TAP)",
		Target:  "interface name; without a name, the kernel chooses one",
		Keys: []hal.Key{
			hal.PrefixKey("host", "assign this address to the kernel's side, and bring the interface up"),
			hal.BoolKey("persist", "keep the interface after the program exits"),
			hal.TextKey("owner", "user (name or number) who may open the new interface later"),
			hal.IntKey("queues", 1, maxQueues, "number of queues"),
			hal.BoolKey("steer", "choose the queue in BPF, which keeps packets in order but spreads only TCP; needs CAP_BPF (default in a host)"),
			hal.BoolKey("vnet", "GSO packets and checksum offload (default on)"),
			udpgso.Key,
			hal.TextKey("netns", "the interface's network namespace, as a name or a path"),
			fdKey,
			hal.IntKey("mtu", minMTU, maxMTU, "MTU in bytes"),
			speckey.MAC("the host's MAC address"),
		},
		Open: func(s hal.Spec) (hal.Device, error) {
			c, err := fromSpec(s)
			if err != nil {
				return nil, err
			}
			return Open(c)
		},
		Probe:   probe,
		Targets: targets,
	})
}

var fdKey = hal.Key{Name: "fd", Help: "inherited file descriptor of a TAP, one for each queue", Many: true, Check: func(v string) error {
	if n, err := strconv.Atoi(v); err != nil || n < 0 {
		return fmt.Errorf("must be the number of an open descriptor")
	}
	return nil
}}

func fromSpec(s hal.Spec) (Config, error) {
	c := Config{
		Name:    s.Target,
		Hosts:   s.Prefixes("host"),
		Persist: s.Bool("persist", false),
		Owner:   s.Text("owner", ""),
		Queues:  s.Int("queues", 0),
		Steer:   s.Bool("steer", false),
		Plain:   !s.Bool("vnet", true),
		NetNS:   s.Text("netns", ""),
		MTU:     s.Int("mtu", 0),
	}
	for _, v := range s.Texts("fd") {
		n, err := strconv.Atoi(v)
		if err != nil {
			return c, err
		}
		c.FDs = append(c.FDs, n)
	}
	c.udpGSO, c.NoUDPGSO = udpgso.FromSpec(s)
	var err error
	c.MAC, err = speckey.MACOf(s)
	return c, err
}

// check finds values that no system accepts.
func (c Config) check() error {
	if err := checkName(c.Name); err != nil {
		return err
	}
	if c.MTU != 0 && (c.MTU < minMTU || c.MTU > maxMTU) {
		return fmt.Errorf("mtu %d: must be from %d to %d", c.MTU, minMTU, maxMTU)
	}
	if c.Queues < 0 || c.Queues > maxQueues {
		return fmt.Errorf("%d queues: must be from 1 to %d", c.Queues, maxQueues)
	}
	if c.MAC != (hal.MAC{}) {
		if err := c.MAC.Check(); err != nil {
			return err
		}
	}
	for _, p := range c.Hosts {
		if !p.IsValid() || p.Addr().Is4In6() || p.Addr().IsUnspecified() || p.Addr().IsMulticast() {
			return fmt.Errorf("host %v: not the address of an interface", p)
		}
	}
	for i, fd := range c.FDs {
		if fd < 0 || slices.Contains(c.FDs[:i], fd) {
			return fmt.Errorf("fd %d: each queue needs an open descriptor of its own", fd)
		}
	}
	if len(c.FDs) > 0 && (len(c.Hosts) > 0 || c.Persist || c.Owner != "" || c.Queues > 0 || c.NetNS != "") {
		return fmt.Errorf("an inherited descriptor (fd) is configured already: host, persist, owner, queues and netns cannot be combined with it")
	}
	return nil
}

// checkName applies the kernel's rules for names, and the water library's for a "%d".
func checkName(name string) error {
	if strings.Contains(strings.Replace(name, "%d", "", 1), "%") {
		return fmt.Errorf("interface name %q: of %% only one %%d is allowed, for a number", name)
	}
	return netif.CheckName(name)
}
