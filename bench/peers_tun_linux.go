package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/link/fdbased"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
	"github.com/ringtail-net/ringtail/bench/internal/serve"
)

// These peers are transparent proxies: examples/tunproxy, and its equivalent on gVisor's forwarders.

func init() {
	roles["tunproxy-fd"], roles["gvisor-tun"] = serveTunproxyOnFD, serveGVisorProxy
	build := []string{"go", "-C", "../examples", "build", "-buildvcs=false", "-o", "{dir}", "./tunproxy"}
	peers = append(peers,
		peer.Peer{Name: "ours-tun", Cable: peer.TUN, Build: build, Words: []string{"program", "{dir}/tunproxy", "--hal=tun:{if}?netns={netns}&host={host}"}},
		peer.Peer{Name: "ours-tun-fd", Cable: peer.TUN, Build: build, Words: []string{"tunproxy-fd", "{netns}", "{if}", "{host}", "{dir}/tunproxy"}},
		peer.Peer{Name: "gvisor-tun", Cable: peer.TUN, Words: []string{"gvisor-tun", "{netns}", "{if}", "{host}"}})
}

// openTUN creates a TUN without offloads, as a phone has it, and gives it to the clients. Child
// processes inherit the descriptor.
func openTUN(netns, name, addr string) (fd int, err error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return 0, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if fd, err = unix.Open("/dev/net/tun", unix.O_RDWR, 0); err != nil {
		return 0, err
	}
	return fd, errors.Join(
		unix.IoctlIfreq(fd, unix.TUNSETIFF, request),
		exec.Command("ip", "link", "set", name, "netns", netns, "up").Run(),
		exec.Command("ip", "-n", netns, "address", "add", addr, "dev", name).Run())
}

func serveTunproxyOnFD(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 4 {
		return fmt.Errorf("want a namespace, an interface, its address and a program, not %q", words)
	}
	fd, err := openTUN(words[0], words[1], words[2])
	if err != nil {
		return err
	}
	return serve.Roles["program"]([]string{words[3], fmt.Sprint("--fd=", fd)}, in, out)
}

// serveGVisorProxy relays as tun2socks does, with SACK and with receive buffers that grow.
func serveGVisorProxy(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 3 {
		return fmt.Errorf("want a namespace, an interface and its address, not %q", words)
	}
	fd, err := openTUN(words[0], words[1], words[2])
	if err != nil {
		return err
	}
	link, err := fdbased.New(&fdbased.Options{FDs: []int{fd}, MTU: 1500})
	if err != nil {
		return err
	}
	s := stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{ipv4.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{tcp.NewProtocol, udp.NewProtocol},
	})
	s.SetTransportProtocolHandler(tcp.ProtocolNumber, tcp.NewForwarder(s, 0, 1024, forwardTCP).HandlePacket)
	s.SetTransportProtocolHandler(udp.ProtocolNumber, udp.NewForwarder(s, forwardUDP).HandlePacket)
	for _, err := range []tcpip.Error{
		s.SetTransportProtocolOption(tcp.ProtocolNumber, new(tcpip.TCPSACKEnabled(true))),
		s.SetTransportProtocolOption(tcp.ProtocolNumber, new(tcpip.TCPModerateReceiveBufferOption(true))),
		s.CreateNIC(1, link), s.SetPromiscuousMode(1, true), s.SetSpoofing(1, true),
	} {
		if err != nil {
			return fmt.Errorf("setting gVisor up: %v", err)
		}
	}
	s.SetRouteTable([]tcpip.Route{{Destination: header.IPv4EmptySubnet, NIC: 1}})
	return serve.Ready(in, out)
}

func destination(id stack.TransportEndpointID) string {
	return net.JoinHostPort(id.LocalAddress.String(), strconv.Itoa(int(id.LocalPort)))
}

func forwardTCP(r *tcp.ForwarderRequest) {
	target, err := net.Dial("tcp", destination(r.ID()))
	if err != nil {
		r.Complete(true)
		return
	}
	defer target.Close()
	var events waiter.Queue
	endpoint, failed := r.CreateEndpoint(&events)
	if r.Complete(failed != nil); failed != nil {
		return
	}
	client, done := gonet.NewTCPConn(&events, endpoint), make(chan struct{})
	defer client.Close()
	go func() {
		defer close(done)
		io.Copy(target, client)
		target.(*net.TCPConn).CloseWrite()
	}()
	io.Copy(client, target)
	client.CloseWrite()
	<-done
}

func forwardUDP(r *udp.ForwarderRequest) (handled bool) {
	target, err := net.Dial("udp", destination(r.ID()))
	if err != nil {
		return false
	}
	var events waiter.Queue
	endpoint, failed := r.CreateEndpoint(&events)
	if failed != nil {
		target.Close()
		return false
	}
	client := gonet.NewUDPConn(&events, endpoint)
	go copyDatagrams(target, client)
	go copyDatagrams(client, target)
	return true
}

// copyDatagrams ends after a minute of silence, like tunproxy's relay.
func copyDatagrams(to, from net.Conn) {
	defer to.Close()
	for buf := make([]byte, 1<<16); ; {
		from.SetReadDeadline(time.Now().Add(time.Minute))
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		to.Write(buf[:n])
	}
}
