// Package packet is the driver of raw packet sockets (AF_PACKET). It puts a second host on an
// interface of this machine, beside the kernel's own. It works on every Ethernet interface of
// Linux but ipvlan, needs one capability (CAP_NET_RAW), and leaves no changes behind after Close.
//
//	import _ "github.com/ringtail-net/ringtail/hal/packet"
//
//	// The kernel keeps its addresses on eth1. Our host has other IP addresses and
//	// the same MAC address.
//	dev, err := hal.Open("packet:eth1")
//	if err != nil { … } // names the command or key that helps
//	err = hal.SetLocal(dev, hal.Local{Addrs: addrs}) // a host does this by itself
//
// Packets cross as GSO packets with virtio-net headers in both directions: up to 64 KiB of TCP or
// UDP payload at a time. The kernel cuts packets that we send and completes their checksums; it
// merges received packets and verifies their checksums. A burst is one system call (sendmmsg,
// recvmmsg). Several queues are several sockets, over which the kernel spreads conversations.
//
// # Beside the kernel
//
// A packet socket gets a copy of every packet that the interface receives, and the kernel gets the
// packet too. So the kernel's addresses, its ARP, its ping and its connections work as before. But
// the kernel also gets the packets to us, and must ignore them. It does so under these conditions:
//
//   - None of our addresses is one of the kernel's, on any interface of the same namespace.
//     Otherwise both would answer, and the kernel would reset our connections. [hal.SetLocal]
//     refuses such an address. Sharing one address by ports cannot work with a packet socket.
//   - The kernel does not forward packets from this interface (net.ipv4.conf.IF.forwarding,
//     net.ipv6.conf.all.forwarding). It would send packets for us out again.
//   - The kernel does not answer ARP for other stations (net.ipv4.conf.IF.proxy_arp).
//
// The command "ringtail drivers packet:IF" checks these conditions. With mac= we have a MAC address
// of our own, and the kernel ignores packets to it, even if it forwards. The interface must then be
// able to receive for several addresses (or it is made to receive everything), and the network must
// allow it. Virtual cables, most cards and most switches do; macvlan interfaces, wireless networks
// and most clouds do not.
//
// Several devices can be open on one interface, also in different processes. Each needs IP addresses
// of its own: SetLocal refuses an address that another device has, until that one is closed.
//
// A filter in the kernel drops packets that are not for us. Before SetLocal is called, it passes all
// packets to our MAC address and to groups. After that it passes only packets to our addresses and
// groups, ARP, the broadcasts of IPv4, and the answers to a DHCP client while one waits. In three
// cases it goes on to pass all packets to our MAC addresses and to groups: with Local.AnyAddr, with
// more than 400 addresses and groups, and if the kernel lacks memory for the longer filter. The
// filter saves work; it does not hide packets: those that are in the socket already when the filter
// changes are still received.
//
// The driver does not ask for promiscuous mode. With a MAC address of our own, the kernel turns it on
// if the interface cannot filter by several addresses. Packets to other stations are not received in
// that mode either. Packets of a VLAN are not received: they belong to that VLAN's interface (ip link
// add link IF type vlan id N), which can be opened by itself.
//
// # The ring
//
// With ring=on the kernel writes packets into memory that it shares with us (TPACKET_V3), in blocks
// of many packets. It wakes us once for each block: when the block is full, or about a millisecond
// after its first packet. That saves most of the cost of receiving many small packets. But a
// request, an answer and an acknowledgement each wait for up to that millisecond. So use ring=on for
// bulk receive, not for request and response. There are 64 blocks, and a few packets can fill one:
// if the program does not read for 64 milliseconds, packets may be dropped (rx-queue-full). A frame
// on loan holds its whole block, so release frames before you wait: while the newest block is held,
// its socket reports that it is readable.
//
// The trap: the kernel and our host are two hosts on one wire, and do not receive each other's
// packets. A ping from this machine to our address goes out to the wire and is lost. Use another
// machine, or the other end of a virtual cable.
package packet

import (
	"fmt"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// maxQueues is the size of a fanout group (PACKET_FANOUT_MAX of Linux before 5.11).
const maxQueues = 256

// The range of MTUs: RFC 791, and the longest IPv4 packet.
const (
	minMTU = 68
	maxMTU = 65535
)

// Config describes the device to open. Only Name is required.
type Config struct {
	// Name is the name of an existing Ethernet interface. It may be down, and come
	// up later.
	Name string

	// Queues is the number of queues, each with sockets of its own. The kernel
	// spreads conversations over them by a hash of addresses and ports. 0: 1.
	Queues int

	// Ring receives through memory that is shared with the kernel. A packet costs
	// less work, and is delayed by about a millisecond.
	// A ring takes 8 MiB for each queue. The buffers without it take 4.5 to 9 MiB,
	// of which only the filled parts use memory.
	Ring bool

	// MAC is a MAC address of our own beside the kernel's. Zero: the address of the
	// interface, which we share with the kernel.
	MAC hal.MAC

	// MTU is the MTU that the interface must have; it is not changed. 0: any.
	MTU int

	// NetNS is the network namespace of the interface: a name of
	// ip-netns(8), or a path such as /proc/4711/ns/net. Empty: the namespace of
	// the calling thread.
	NetNS string

	blockSize int // of a ring's block, in bytes; 0: long enough for every packet
}

// Open opens a device. An error is one line that names the remedy. It wraps the system's errno,
// hal.ErrNotSupported if the system lacks a feature, or hal.ErrSpec if c is not valid.
func Open(c Config) (hal.Device, error) {
	if err := c.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", hal.ErrSpec, err)
	}
	return open(c)
}

func init() {
	hal.Register(hal.Driver{
		Name:    "packet",
		Summary: "an interface shared with the kernel, by raw packet sockets (AF_PACKET)",
		Target:  "interface name",
		Keys: []hal.Key{
			hal.IntKey("queues", 1, maxQueues, "number of queues"),
			hal.BoolKey("ring", "receive by shared memory: less work, a millisecond of delay (default off)"),
			netif.MACKey("MAC address of our own beside the kernel's (default: the interface's)"),
			hal.IntKey("mtu", minMTU, maxMTU, "the MTU that the interface must have"),
			hal.TextKey("netns", "network namespace of the interface: a name or a path"),
		},
		Open: func(s hal.Spec) (hal.Device, error) {
			c, err := fromSpec(s)
			if err != nil {
				return nil, err
			}
			return Open(c)
		},
		Probe: probe,
		Inspect: func(s hal.Spec) ([]hal.Fact, error) {
			c, err := fromSpec(s)
			if err == nil {
				err = c.check()
			}
			if err != nil {
				return nil, fmt.Errorf("%w: %w", hal.ErrSpec, err)
			}
			return inspect(c)
		},
	})
}

func fromSpec(s hal.Spec) (Config, error) {
	c := Config{
		Name:   s.Target,
		Queues: s.Int("queues", 0),
		Ring:   s.Bool("ring", false),
		MTU:    s.Int("mtu", 0),
		NetNS:  s.Text("netns", ""),
	}
	var err error
	c.MAC, err = netif.MAC(s)
	return c, err
}

// check finds values that no system accepts.
func (c Config) check() error {
	if c.Name == "" {
		return fmt.Errorf("the name of an interface is missing, as in packet:eth1 (ip link shows those there are)")
	}
	if err := netif.CheckName(c.Name); err != nil {
		return err
	}
	if c.Queues < 0 || c.Queues > maxQueues {
		return fmt.Errorf("%d queues: must be from 1 to %d", c.Queues, maxQueues)
	}
	if c.MTU != 0 && (c.MTU < minMTU || c.MTU > maxMTU) {
		return fmt.Errorf("mtu %d: must be from %d to %d", c.MTU, minMTU, maxMTU)
	}
	if c.MAC != (hal.MAC{}) {
		return c.MAC.Check()
	}
	return nil
}
