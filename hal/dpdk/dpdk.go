package dpdk

import (
	"cmp"
	"log/slog"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/cores"
)

// Config selects the port to open, and its options. Only Name is required.
type Config struct {
	// Name is the device: a virtual one by the name of its driver and a number,
	// as in net_memif0, or a NIC by its PCI address, as in
	// 0000:01:00.0. A bond is a virtual device, net_bonding0, whose members are in Args.
	Name string

	// Args are arguments of the device, "key=value", as in DPDK's documentation. If the device
	// is a server, and a dead server has left the file of the socket, Open removes that file.
	Args []string

	// Pair is for net_ring only. Two ports of the process with the same pair are joined. Empty:
	// the port receives what it sends.
	Pair string

	// Queues is the number of receive queues, and of transmit queues. 0: 1. Only some ports
	// spread received packets over them.
	Queues int

	// MTU is the longest IP packet. 0: that of the port, usually 1500.
	MTU int

	// MAC is our address. Zero: that of the port. If the port has none, a random one, or that of
	// its peer (net_tap), our address is made from the name and the arguments, and stays the
	// same. A NIC that refuses the address keeps its own, with a warning.
	MAC hal.MAC

	// Promiscuous asks the port for frames to other MAC addresses, too.
	Promiscuous bool

	// VLAN is the ID of a VLAN (IEEE 802.1Q), from 1 to 4094. The device tags the packets that it
	// sends, and receives only packets with this tag, which it removes. 0: no VLAN.
	VLAN int

	// Offload selects the checksum and segmentation offloads. "auto", or empty: on a NIC, only the
	// transmit offloads that its driver is known to do correctly. "on": all transmit offloads that
	// the port advertises. "off": no offloads in either direction.
	Offload string

	// Mbufs is the number of buffers of the port, for all queues and both directions. 0: 4096
	// for each queue and 4095 more.
	Mbufs int

	// Room is how many bytes of a packet a buffer holds. Longer packets are chains, if the port
	// supports them. 0: a packet of the MTU, at least 2048, and on a NIC a multiple of 1024.
	Room int

	// Wait is how arrivals are noticed. "poll", or empty: by a descriptor if the port has one
	// (net_tap, net_virtio_user), else by polling, as the package comment describes. "poll:50us":
	// the same, but with at least 50 µs between polls. "spin": by polling without a pause.
	Wait string

	// NetNS is the network namespace of the kernel's interface that net_tap, net_af_packet or
	// net_af_xdp uses: a name of ip-netns(8) or a path. Empty: that of the calling thread.
	NetNS string

	// Force opens net_af_xdp, net_tap with remote, or a NIC that the kernel still drives (mlx5),
	// even if the interface that it takes from the kernel carries a default route.
	Force bool

	// Huge is whether memory is in hugepages: "on", "off", or "auto" (or empty),
	// which is "on" if enough are free.
	Huge string

	// Lcores is EAL's --lcores argument. The default is one lcore that may use all CPUs of this
	// process. Nothing runs on it.
	Lcores string

	// EAL are further arguments of EAL, as in "-m", "1024".
	EAL []string

	// Log receives what DPDK writes while this port is open, about any port. Nil: only the last
	// complaints are kept, for the error of Open and for a NIC's hal.Info.Warning. The handler runs on a
	// separate goroutine, for which Close waits up to a second.
	Log *slog.Logger `json:"-"`
}

// Open opens a port. An error is one line that names the remedy. It wraps the system's errno,
// or hal.ErrNotSupported if the build, the system or the port lacks something, or hal.ErrSpec
// if c contradicts itself.
func Open(c Config) (hal.Device, error) {
	p, err := c.plan()
	if err != nil {
		return nil, err
	}
	return open(p)
}

// openForHost asks for a queue for each core, but only if the user has asked for the cores: each
// queue is polled, and the peer of a virtual port may lack it. It opens the port only once, because
// each attempt resets a NIC.
func openForHost(s hal.Spec, r cores.Request) (hal.Device, error) {
	c, err := fromSpec(s)
	if err != nil {
		return nil, err
	}
	p, err := c.plan()
	if err != nil {
		return nil, err
	}
	if !r.IsDefault {
		p = p.forCores(r.Cores)
	}
	return open(p)
}

func init() {
	cores.Register("dpdk", openForHost)
	hal.Register(hal.Driver{
		Name:    "dpdk",
		Summary: "a DPDK port: a dedicated NIC, or shared memory",
		Target:  "a virtual device such as net_memif0, or the PCI address of a NIC",
		Keys:    keys(),
		Open:    func(s hal.Spec) (hal.Device, error) { return openForHost(s, cores.Request{}) },
		Probe:   probe,
		Inspect: func(s hal.Spec) ([]hal.Fact, error) {
			c, err := fromSpec(s)
			if err != nil {
				return nil, err
			}
			p, err := c.plan()
			if err = cmp.Or(err, probe()); err != nil {
				return nil, err
			}
			return inspect(pciDevices, p, p.defaultRouteOf), nil
		},
	})
}
