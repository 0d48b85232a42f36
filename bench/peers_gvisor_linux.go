package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/qdisc/fifo"
	"gvisor.dev/gvisor/pkg/tcpip/link/xdp"
	"gvisor.dev/gvisor/pkg/tcpip/network/arp"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
	"github.com/ringtail-net/ringtail/bench/internal/serve"
)

func init() {
	roles["gvisor-xdp"] = serveGVisor
	peers = append(peers, peer.Peer{
		Name: "gvisor-xdp", Net: true, Cable: peer.Veth, Words: []string{"gvisor-xdp", "{if}", "{addr}"},
		Env: []string{"GOMAXPROCS=2"}, // its link blocks a thread, so a spare P helps even on one CPU
	})
}

// serveGVisor serves on gVisor as in gVisor's documentation: with its link endpoint, its protocols
// and its adapter for package net.
func serveGVisor(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 2 {
		return fmt.Errorf("want an interface and an address, not %q", words)
	}
	addr, err := netip.ParsePrefix(words[1])
	if err != nil {
		return err
	}
	ifi, err := net.InterfaceByName(words[0])
	if err != nil {
		return err
	}
	link, err := openXDP(ifi)
	if err != nil {
		return err
	}
	s, err := newStack(link, addr)
	if err != nil {
		return err
	}
	return serve.Net(bare{s, addr.Addr()}, in, out)
}

// bufferSize is the size of a socket's buffers. Those of the kernel and of Ringtail may grow to it.
const bufferSize = 1 << 20

func newStack(link stack.LinkEndpoint, addr netip.Prefix) (*stack.Stack, error) {
	s := stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{ipv4.NewProtocol, arp.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, udp.NewProtocol, icmp.NewProtocol4},
	})
	sack := tcpip.TCPSACKEnabled(true)
	send := tcpip.TCPSendBufferSizeRangeOption{Min: 4096, Default: bufferSize, Max: 4 * bufferSize}
	recv := tcpip.TCPReceiveBufferSizeRangeOption{Min: 4096, Default: bufferSize, Max: 4 * bufferSize}
	for _, o := range []tcpip.SettableTransportProtocolOption{&sack, &send, &recv} {
		if err := s.SetTransportProtocolOption(tcp.ProtocolNumber, o); err != nil {
			return nil, fmt.Errorf("a TCP option: %v", err)
		}
	}
	if err := createNIC(s, link); err != nil {
		return nil, fmt.Errorf("the interface: %v", err)
	}
	protocolAddr := tcpip.ProtocolAddress{
		Protocol:          ipv4.ProtocolNumber,
		AddressWithPrefix: tcpip.AddressWithPrefix{Address: tcpip.AddrFrom4(addr.Addr().As4()), PrefixLen: addr.Bits()},
	}
	if err := s.AddProtocolAddress(1, protocolAddr, stack.AddressProperties{}); err != nil {
		return nil, fmt.Errorf("the address: %v", err)
	}
	s.SetRouteTable([]tcpip.Route{{Destination: header.IPv4EmptySubnet, NIC: 1}})
	return s, nil
}

// createNIC adds NIC 1 with the queue that runsc uses. The queue sends packets in batches, which
// gains a seventh for net/http on AF_XDP, and for a download through a TUN without offloads.
func createNIC(s *stack.Stack, link stack.LinkEndpoint) tcpip.Error {
	return s.CreateNICWithOptions(1, link, stack.NICOptions{QDisc: fifo.New(link, 1, 1000)})
}

// bare is the NetAPI of gVisor's adapter.
type bare struct {
	s    *stack.Stack
	addr netip.Addr
}

func (b bare) full(port int) tcpip.FullAddress {
	return tcpip.FullAddress{NIC: 1, Addr: tcpip.AddrFrom4(b.addr.As4()), Port: uint16(port)}
}

func (b bare) Listen(port int) (net.Listener, error) {
	return gonet.ListenTCP(b.s, b.full(port), ipv4.ProtocolNumber)
}

func (b bare) ListenPacket(port int) (net.PacketConn, error) {
	at := b.full(port)
	return gonet.DialUDP(b.s, &at, nil, ipv4.ProtocolNumber)
}

func (b bare) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	return gonet.DialContextTCP(ctx, b.s, bare{addr: to.Addr()}.full(int(to.Port())), ipv4.ProtocolNumber)
}

// openXDP opens gVisor's AF_XDP endpoint. The kernel releases the queue of the previous server some
// time after that has exited, so openXDP retries while the queue is busy.
func openXDP(ifi *net.Interface) (stack.LinkEndpoint, error) {
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		link, err := openXDPOnce(ifi)
		isBusy := err != nil && strings.Contains(err.Error(), unix.EBUSY.Error()) // gVisor does not wrap errors
		if !isBusy || time.Now().After(deadline) {
			return link, err
		}
	}
}

// openXDPOnce also attaches the XDP program, which gVisor does not have.
func openXDPOnce(ifi *net.Interface) (stack.LinkEndpoint, error) {
	fd, err := unix.Socket(unix.AF_XDP, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	link, err := xdp.New(&xdp.Options{
		FD: fd, Address: tcpip.LinkAddress(ifi.HardwareAddr), InterfaceIndex: ifi.Index, Bind: true,
	})
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	if err := redirect(ifi.Index, fd); err != nil {
		return nil, err
	}
	return link, nil
}
