package netconf_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A pod is a namespace whose eth0 leads to the namespace node. The node has the far addresses.
type pod struct {
	t        *testing.T
	ns, node *netlab.Namespace
	log      syncBuffer
	routes   sharedaddr.Routes // of the device that serve has opened
}

const nodeMAC = "02:00:00:00:00:01"

var podAddrs = []string{"10.244.0.2:7", "[fd44::2]:7"}

func newPod(t *testing.T) *pod {
	testenv.Need(t, "packet", netlab.Available())
	t.Parallel()
	lab := netlab.New(t)
	p := &pod{t: t, ns: lab.Namespace("pod"), node: lab.Namespace("node")}
	lab.Veth(netlab.Port{NS: p.ns, Name: "eth0", Queues: 2}, netlab.Port{NS: p.node, Name: "pod", MAC: nodeMAC, Queues: 2})
	p.ip(p.node, `addr add 192.0.2.1 dev lo
		addr add 2001:db8::1 dev lo
		route add 10.244.0.2 dev pod
		route add fd44::2 dev pod`)
	return p
}

// ip runs commands of ip(8), one on each line.
func (p *pod) ip(ns *netlab.Namespace, commands string) {
	p.t.Helper()
	cmd := ns.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(commands + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Fatalf("ip: %v: %s", err, out)
	}
	ns.WaitForIPv6()
}

// likeAmazon configures the pod as Amazon's CNI does: the gateway exists only as a permanent entry.
func (p *pod) likeAmazon() {
	p.ip(p.ns, `addr add 10.244.0.2/32 dev eth0
		addr add fd44::2/128 dev eth0 nodad
		route add 169.254.1.1 dev eth0
		route add default via 169.254.1.1
		route add ::/0 via fe80::1 dev eth0
		neigh add 169.254.1.1 lladdr `+nodeMAC+` dev eth0
		neigh add fe80::1 lladdr `+nodeMAC+` dev eth0`)
}

// open returns a device that shares the pod's addresses.
func (p *pod) open(driver string) hal.Device {
	p.t.Helper()
	spec := driver + ":eth0?addr=kernel&queues=2&netns=" + p.ns.Name()
	if driver == "afxdp" {
		spec += "&force&ignore-firewall"
	}
	dev, err := hal.Open(spec)
	testenv.Need(p.t, driver, err)
	return dev
}

// serve starts a host with two cores that echoes on port 7.
func (p *pod) serve(driver string) *stack.Host {
	t := p.t
	t.Helper()
	dev := p.open(driver)
	h := host(t, stack.Config{Cores: 2, Logger: slog.New(slog.NewTextHandler(&p.log, nil))}, "pod", dev)
	lib := api.New(h, api.Config{})
	ln, err := lib.Net().Listen("tcp", ":7")
	if err != nil {
		t.Fatal(err)
	}
	pc, err := lib.Net().ListenPacket("udp", ":7")
	if err != nil {
		t.Fatal(err)
	}
	go echotest.Serve(ln)
	go echotest.ServePackets(pc)

	// This listener silences the kernel on the port, in place of the socket with which core reserves it.
	silent := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
		c.Control(func(fd uintptr) {
			err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
		})
		return err
	}}
	silent.SetMultipathTCP(false)
	var kernelTCP net.Listener
	if err := p.ns.Do(func() (err error) { kernelTCP, err = silent.Listen(t.Context(), "tcp", ":7"); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kernelTCP.Close() })
	shared, _ := sharedaddr.Of(dev)
	p.routes = shared.Routes()
	ports := []netip.AddrPort{netip.MustParseAddrPort("0.0.0.0:7"), netip.MustParseAddrPort("[::]:7")}
	for _, at := range ports {
		if bypass, ok := shared.(sharedaddr.Bypass); ok {
			if err := bypass.AddUDPPort(at); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := shared.SetPorts(ports); err != nil {
		t.Fatal(err)
	}
	return h
}

// dial connects from a far address to the pod.
func (p *pod) dial(network, to string) net.Conn {
	p.t.Helper()
	if netip.MustParseAddrPort(to).Addr().Is6() {
		return p.dialFrom(network, "2001:db8::1", to)
	}
	return p.dialFrom(network, "192.0.2.1", to)
}

// dialFrom connects from an address of the node to the pod.
func (p *pod) dialFrom(network, from, to string) (c net.Conn) {
	p.t.Helper()
	at, zone := netip.MustParseAddrPort(to), ""
	if at.Addr().Is6() && at.Addr().IsLinkLocalUnicast() {
		// The zone is an index, because package net caches the names of one namespace only.
		zone, _, _ = strings.Cut(p.node.Run("ip", "-o", "link", "show", "pod"), ":")
		to = netip.AddrPortFrom(at.Addr().WithZone(zone), at.Port()).String()
	}
	d := net.Dialer{Timeout: testenv.Patience, LocalAddr: &net.UDPAddr{IP: net.ParseIP(from), Zone: zone}}
	if network == "tcp" {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(from), Zone: zone}
		// The host has no gate here, which would ask about a client before the host gets its SYN.
		client := sharedaddr.Client{Port: sharedaddr.Port{Proto: 6, At: at}, Peer: netip.MustParseAddr(from)}
		if _, err := p.routes.Find(client); err != nil {
			p.t.Fatal(err)
		}
	}
	if err := p.node.Do(func() (err error) { c, err = d.Dial(network, to); return err }); err != nil {
		p.t.Fatalf("%v\n%s", err, p.log.String())
	}
	p.t.Cleanup(func() { c.Close() })
	return c
}

// echo sends size bytes and checks their echo.
func (p *pod) echo(c net.Conn, size int) {
	p.t.Helper()
	sent := bytes.Repeat([]byte("ringtail"), size/8)
	got := make([]byte, len(sent))
	c.SetDeadline(time.Now().Add(testenv.Patience))
	go c.Write(sent)
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, sent) {
		p.t.Fatalf("echo of %d bytes: %v\n%s", size, err, p.log.String())
	}
}

// awaitLog waits until the host's log contains a text.
func (p *pod) awaitLog(text string) {
	p.t.Helper()
	testenv.WaitUntil(p.t, "the log says: "+text, func() bool { return strings.Contains(p.log.String(), text) })
}

type syncBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// TestSharingHostFollowsKernel: connections on both cores go on while the gateway and the MTUs
// change.
func TestSharingHostFollowsKernel(t *testing.T) {
	for _, driver := range []string{"packet", "afxdp"} {
		t.Run(driver, func(t *testing.T) {
			p := newPod(t)
			p.likeAmazon()
			// The pod's interface segments, so that the node drops the segments that exceed its MTU.
			p.ns.Run("ethtool", "-K", "eth0", "tso", "off", "gso", "off")
			h := p.serve(driver)
			ended, cancel := context.WithCancel(t.Context())
			cancel()
			if err := h.Ready(ended); err != nil {
				t.Fatalf("the host is not ready at once: %v", err)
			}
			if leases, _ := h.Leases(); len(leases) > 0 {
				t.Errorf("the host has leases: %v", leases)
			}
			var streams, datagrams []net.Conn
			for k := range 8 {
				streams = append(streams, p.dial("tcp", podAddrs[k%2]))
				if driver == "afxdp" {
					datagrams = append(datagrams, p.dial("udp", podAddrs[k%2]))
				}
			}
			echoAll := func(datagramSize int) {
				t.Helper()
				for _, c := range streams {
					p.echo(c, 64<<10)
				}
				for _, c := range datagrams {
					p.echo(c, datagramSize)
				}
			}
			echoAll(1400)

			// The new gateway has another MAC address and a smaller MTU, and has to be resolved.
			p.ip(p.node, "link set pod address 02:00:00:00:00:02 mtu 1340\naddr add 169.254.2.2/32 dev pod\naddr add fe80::2/64 dev pod nodad")
			p.ip(p.ns, `route replace default via 169.254.2.2 dev eth0 onlink mtu 1340
				route replace ::/0 via fe80::2 dev eth0 mtu 1340`)
			for _, c := range streams {
				p.echo(c, 8) // the first segment may still take the old route
			}
			if routes := fmt.Sprint(h.Stats().Routes); !strings.Contains(routes, "0.0.0.0/0 169.254.2.2") || strings.Contains(routes, "/32") {
				t.Errorf("the routes lack the new gateway, or list a peer: %s", routes)
			}
			dropped := func() string { // only ip-netns(8) mounts the namespace's own /sys
				return p.ns.Run("ip", "netns", "exec", p.ns.Name(), "cat", "/sys/class/net/eth0/statistics/tx_dropped")
			}
			before := dropped()
			echoAll(1280)
			if after := dropped(); after != before {
				t.Errorf("the host has sent packets beyond the route's MTU: drops have risen from %q to %q", before, after)
			}

			// The interface's MTU falls below the route's MTU.
			p.ip(p.node, "link set pod mtu 1280")
			p.ip(p.ns, "link set eth0 mtu 1280")
			testenv.WaitUntil(t, "the host has the new MTU", func() bool { return h.Stats().Interfaces[0].MTU == 1280 })
			echoAll(1000)
		})
	}
}

// TestSharingHostFollowsIPv6MTU: the kernel's MTU for IPv6 is below the MTU of the link, and falls
// further while connections are open. The node would accept longer packets, but counts them.
func TestSharingHostFollowsIPv6MTU(t *testing.T) {
	for _, driver := range []string{"packet", "afxdp"} {
		for _, ends := range [][2]string{{"2001:db8::1", "[fd44::2]:7"}, {"fe80::1", "[fe80::2]:7"}} {
			t.Run(driver+"/"+ends[0], func(t *testing.T) {
				p := newPod(t)
				testenv.Programs(t, "packet", "nft")
				p.likeAmazon()
				p.ip(p.ns, "addr add fe80::2/64 dev eth0 nodad")
				p.ip(p.node, "addr add fe80::1/64 dev pod nodad")
				p.ns.Run("ethtool", "-K", "eth0", "tso", "off", "gso", "off", "tx-udp-segmentation", "off")
				p.ns.Run("sysctl", "-qw", "net.ipv6.conf.eth0.mtu=1400")
				p.serve(driver)
				conns := map[net.Conn]int{} // with the size of their echoes
				stream := p.dialFrom("tcp", ends[0], ends[1])
				conns[stream] = 64 << 10
				if driver == "afxdp" {
					conns[p.dialFrom("udp", ends[0], ends[1])] = 1440
				}
				staysWithin := func(mtu int) bool {
					p.node.Run("nft", fmt.Sprintf(`flush ruleset; table ip6 t {
						chain c { type filter hook prerouting priority raw; ip6 length > %d counter; }; }`, mtu-40))
					for c, size := range conns {
						p.echo(c, size)
					}
					return strings.Contains(p.node.Run("nft", "list ruleset"), "packets 0 ")
				}
				if !staysWithin(1400) {
					t.Error("the host has sent packets of more than 1,400 bytes")
				}
				var mss int
				raw, _ := stream.(*net.TCPConn).SyscallConn()
				raw.Control(func(fd uintptr) { mss, _ = unix.GetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_MAXSEG) })
				if want := 1400 - 40 - 20 - 12; mss != want { // 12 bytes are timestamps
					t.Fatalf("the client's MSS is %d, want %d", mss, want)
				}

				p.ns.Run("sysctl", "-qw", "net.ipv6.conf.eth0.mtu=1300")
				p.ip(p.ns, "route add 198.51.100.1 dev eth0") // any change saves the wait until the answers are old
				testenv.WaitUntil(t, "the host keeps to the new MTU", func() bool { return staysWithin(1300) })
			})
		}
	}
}

// TestSharingHostWaitsForAddress: the kernel gets its configuration after the host has started. It
// is that of the ptp plugin, which reaches even the pod's own subnet through the gateway.
func TestSharingHostWaitsForAddress(t *testing.T) {
	p := newPod(t)
	h := p.serve("packet")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	const reason = "the kernel has no address"
	if err := h.Ready(ended); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("Ready: %v", err)
	}
	p.awaitLog(reason)

	p.ip(p.node, "addr add 10.244.0.1/32 dev pod\naddr add 10.244.0.3/32 dev lo")
	p.node.Run("sysctl", "-qw", "net.ipv4.conf.pod.arp_ignore=1") // 10.244.0.3 is another pod
	const configuration = `addr add 10.244.0.2/24 dev eth0 noprefixroute
		route add 10.244.0.1 dev eth0
		route add 10.244.0.0/24 via 10.244.0.1`
	p.ip(p.ns, configuration)
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	if err := h.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	c := p.dialFrom("tcp", "10.244.0.3", podAddrs[0])
	p.echo(c, 8)

	// The connection survives the absence of its address.
	p.ip(p.ns, "addr del 10.244.0.2/24 dev eth0\nroute add local 198.51.100.7 dev eth0")
	testenv.WaitUntil(t, "the host has only the balancer's address", func() bool {
		return fmt.Sprint(h.Stats().Interfaces[0].Addrs) == "[198.51.100.7/32]"
	})
	p.ip(p.ns, configuration)
	p.echo(c, 8)
	p.ip(p.node, "route add 198.51.100.7 via 10.244.0.2")
	p.ip(p.ns, "route add default via 10.244.0.1")
	p.echo(p.dial("tcp", "198.51.100.7:7"), 8)
}

// TestSharingHostUsesKernelsRoute: only the table of the second address has the gateway that works,
// and an MTU to which datagrams are fragmented. A response has the source address that the kernel prefers.
func TestSharingHostUsesKernelsRoute(t *testing.T) {
	p := newPod(t)
	p.ip(p.node, "addr add 10.244.0.1/24 dev pod")
	p.ip(p.ns, `addr add 10.244.0.2/24 dev eth0
		addr add 10.244.0.3/24 dev eth0
		route add default via 10.244.0.99
		route add default via 10.244.0.1 src 10.244.0.3 mtu 1000 table 3
		rule add from 10.244.0.3 lookup 3
		rule add ipproto udp sport 7 lookup 3`)
	p.serve("afxdp")
	p.echo(p.dial("tcp", "10.244.0.3:7"), 64<<10)
	c := p.dial("udp", "10.244.0.3:7")
	p.echo(c, 8)
	p.echo(c, 1400)
	if out := p.node.Run("nstat", "-asz", "IpReasmOKs"); !strings.Contains(strings.Join(strings.Fields(out), " "), "IpReasmOKs 1 ") {
		t.Errorf("the long datagram was not fragmented: %s", out)
	}
}

// TestSharingHostScreensDatagrams: the datagrams of a new client arrive in order, and those of
// forged and banned sources are dropped, whether or not they pass gVisor's IP layer.
func TestSharingHostScreensDatagrams(t *testing.T) {
	p := newPod(t)
	p.likeAmazon()
	p.ns.Run("sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1")
	p.ip(p.ns, "route add 172.16.0.0/24 dev lo\nroute add prohibit 2001:db8::66")
	p.ip(p.node, "addr add 172.16.0.1 dev lo\naddr add 2001:db8::66 dev lo")
	h := p.serve("afxdp")

	for _, to := range podAddrs {
		c := p.dial("udp", to)
		const burst = 32
		for n := range byte(burst) {
			c.Write([]byte{n})
		}
		c.SetDeadline(time.Now().Add(testenv.Patience))
		for n := range byte(burst) {
			var got [1]byte
			if _, err := c.Read(got[:]); err != nil || got[0] != n {
				t.Fatalf("%s: echo %d is %d, %v", to, n, got[0], err)
			}
		}
	}

	forged, withOptions := p.dialFrom("udp", "172.16.0.1", podAddrs[0]), p.dialFrom("udp", "172.16.0.1", podAddrs[0])
	raw, _ := withOptions.(*net.UDPConn).SyscallConn()
	raw.Control(func(fd uintptr) { unix.SetsockoptString(int(fd), unix.IPPROTO_IP, unix.IP_OPTIONS, "\x01\x01\x01\x01") })
	banned := p.dialFrom("udp", "2001:db8::66", podAddrs[1])
	for n, c := range []net.Conn{forged, forged, withOptions, banned} {
		c.Write([]byte("x"))
		testenv.WaitUntil(t, fmt.Sprint("datagram ", n, " is refused"), func() bool {
			return h.Stats().Interfaces[0].Drops["rx-source-refused"] == uint64(n+1)
		})
	}
}

func TestSharingHostRefusesSettings(t *testing.T) {
	p := newPod(t)
	anywhere := netip.MustParsePrefix("0.0.0.0/0")
	for want, change := range map[string]func(*stack.Config){
		"static addresses": func(c *stack.Config) { c.Interfaces[0].Addrs = []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")} },
		"DHCP":             func(c *stack.Config) { c.Interfaces[0].DHCP = true },
		"SLAAC":            func(c *stack.Config) { c.Interfaces[0].SLAAC = true },
		"gateway":          func(c *stack.Config) { c.Routes = []stack.Route{{To: anywhere}} },
		"forward":          func(c *stack.Config) { c.Forward = true },
		"gVisor's TCP":     func(c *stack.Config) { c.TCP = stack.TCPGVisor },
	} {
		cfg := stack.Config{Interfaces: []stack.Interface{{Device: p.open("packet")}}}
		change(&cfg)
		h, err := stack.New(cfg)
		if err == nil {
			h.Close()
		}
		if !errors.Is(err, stack.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
