// Command calls makes calls on sockets, and prints their results. The output must be the same on a
// host and on the kernel. The argument is the program's own address on the link rt0.
package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

var self = netip.MustParseAddr(os.Args[1])

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func main() {
	time.AfterFunc(time.Minute, func() { panic("a call hangs") })
	for _, f := range []func(){listenByKernel, unboundSockets, polls, interfaces, streamCalls, closedAndLate, ports, datagrams, multicast, copies, allocations, depth, memory} {
		func() {
			defer func() {
				if failure := recover(); failure != nil {
					fmt.Println("panic:", failure)
				}
			}()
			f()
		}()
	}
}

// dialByKernel returns a socket of the kernel that is connected to an address, even if package net
// runs on a host. Multicast is sent on the link.
func dialByKernel(kind int, ip netip.Addr, port int) net.Conn {
	fd := must(unix.Socket(unix.AF_INET, kind, 0))
	f := os.NewFile(uintptr(fd), "")
	defer f.Close()
	if ip.IsMulticast() {
		must(0, unix.SetsockoptInet4Addr(fd, unix.SOL_IP, unix.IP_MULTICAST_IF, [4]byte{10, 77, 0, 1}))
	}
	must(0, unix.Connect(fd, &unix.SockaddrInet4{Addr: ip.As4(), Port: port}))
	return must(net.FileConn(f))
}

// connect returns a connection that the program has accepted, and its peer on the kernel.
func connect() (c, peer *net.TCPConn) {
	l := must(net.ListenTCP("tcp4", &net.TCPAddr{IP: self.AsSlice()}))
	defer l.Close()
	peer = dialByKernel(unix.SOCK_STREAM, self, l.Addr().(*net.TCPAddr).Port).(*net.TCPConn)
	return must(l.AcceptTCP()), peer
}

func control(c syscall.Conn, f func(fd int)) {
	must(0, must(c.SyscallConn()).Control(func(fd uintptr) { f(int(fd)) }))
}

// eventually waits until f is true, for at most ten seconds.
func eventually(f func() bool) bool {
	for range 1000 {
		if f() {
			return true
		}
		time.Sleep(10 * time.Millisecond)
	}
	return false
}

// listenByKernel opens a listener as fasthttp's reuseport does.
func listenByKernel() {
	fd := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0))
	f := os.NewFile(uintptr(fd), "")
	defer f.Close()
	must(0, unix.Bind(fd, &unix.SockaddrInet4{Port: 8080}))
	must(0, unix.Listen(fd, 1))
	must(net.FileListener(f)).Close()
}

// unboundSockets uses sockets of the kernel that call neither bind nor connect.
func unboundSockets() {
	socket := func(kind int) int { return must(unix.Socket(unix.AF_INET, kind, 0)) }
	local := &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: 9}
	first, second := socket(unix.SOCK_DGRAM), socket(unix.SOCK_DGRAM)
	must(0, unix.Sendto(first, nil, 0, local))
	must(0, unix.Sendto(first, nil, 0, &unix.SockaddrInet4{Addr: self.As4(), Port: 9}))
	must(0, unix.Sendto(first, nil, 0, &unix.SockaddrInet4{Addr: self.As4(), Port: 10}))
	must(0, syscall.Sendmsg(second, nil, nil, &syscall.SockaddrInet4{Addr: self.As4(), Port: 11}, 0))
	must(0, unix.Listen(socket(unix.SOCK_STREAM), 1))
}

// polls makes calls that fail on a host. It prints nothing, so the test reads only the warnings.
func polls() {
	c, peer := connect()
	defer c.Close()
	defer peer.Close()
	control(c, func(fd int) {
		unix.Poll([]unix.PollFd{{Fd: -1}, {Fd: int32(fd), Events: unix.POLLIN}}, 0)
		unix.EpollCtl(must(unix.EpollCreate1(0)), unix.EPOLL_CTL_ADD, fd, new(unix.EpollEvent))
	})
}

func interfaces() {
	link := must(net.InterfaceByName("rt0"))
	fmt.Println("interface:", link.Index, must(net.InterfaceByIndex(link.Index)).Name)
}

func streamCalls() {
	c, peer := connect()
	defer c.Close()
	defer peer.Close()
	must(peer.Write([]byte("invalidate")))
	control(c, func(fd int) {
		buf := make([]byte, 4)
		fmt.Println("peek:", eventually(func() bool {
			n, _, _ := unix.Recvfrom(fd, buf, unix.MSG_PEEK|unix.MSG_DONTWAIT)
			return string(buf[:max(n, 0)]) == "inva"
		}))
		fmt.Println("FIONREAD:", must(unix.IoctlGetInt(fd, unix.SIOCINQ)))
		fmt.Println("readv:", must(unix.Readv(fd, [][]byte{buf, make([]byte, 100)})), string(buf))

		info := must(unix.GetsockoptTCPInfo(fd, unix.SOL_TCP, unix.TCP_INFO))
		fmt.Println("TCP_INFO:", info.State, info.Bytes_received, info.Snd_mss > 0, info.Rtt > 0)
		local, remote := must(unix.Getsockname(fd)).(*unix.SockaddrInet4), must(unix.Getpeername(fd)).(*unix.SockaddrInet4)
		fmt.Println("names:", local.Addr == self.As4(), remote.Port == peer.LocalAddr().(*net.TCPAddr).Port)
		fmt.Println("options:", must(unix.GetsockoptInt(fd, unix.SOL_IP, unix.IP_TTL)), *must(unix.GetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER)))
		must(0, unix.BindToDevice(fd, "rt0"))
		fmt.Println("SO_BINDTODEVICE:", must(unix.GetsockoptString(fd, unix.SOL_SOCKET, unix.SO_BINDTODEVICE)), unix.BindToDevice(fd, "absent0"))

		must(unix.Writev(fd, [][]byte{[]byte("a"), []byte("b")}))
		must(0, unix.Shutdown(fd, unix.SHUT_WR))
	})
	fmt.Printf("writev and shutdown: %s\n", must(io.ReadAll(peer)))
}

func closedAndLate() {
	c, peer := connect()
	defer peer.Close()
	raw := must(c.SyscallConn())
	done := func(uintptr) bool { return true }
	c.SetDeadline(time.Now().Add(-time.Second))
	fmt.Println("late:", errors.Unwrap(raw.Read(done)), errors.Unwrap(raw.Write(done)), raw.Control(func(uintptr) {}))
	c.Close()
	fmt.Println("closed:", errors.Unwrap(raw.Read(done)), errors.Unwrap(raw.Write(done)), errors.Unwrap(raw.Control(func(uintptr) {})))
}

func ports() {
	ip := net.IP(self.AsSlice())
	_, listening := net.ListenTCP("tcp", &net.TCPAddr{IP: ip, Port: 65536})
	_, dialing := net.DialUDP("udp", nil, &net.UDPAddr{IP: ip, Port: 65536 + 9})
	c := must(net.ListenUDP("udp", nil))
	defer c.Close()
	_, sending := c.WriteToUDP(nil, &net.UDPAddr{IP: ip, Port: -1})
	fmt.Println("ports:", errors.Unwrap(listening), errors.Unwrap(dialing), errors.Unwrap(sending))
}

// receiveWithInfo prints a datagram as golang.org/x/net reads it.
func receiveWithInfo(name string, c *ipv4.PacketConn) {
	must(0, c.SetReadDeadline(time.Now().Add(10*time.Second)))
	buf := make([]byte, 100)
	n, info, _, err := c.ReadFrom(buf)
	must(0, err)
	fmt.Printf("%s: %s %t %t %s\n", name, buf[:n], info.Dst.Equal(self.AsSlice()), info.Dst.IsMulticast(), must(net.InterfaceByIndex(info.IfIndex)).Name)
}

func datagrams() {
	c := ipv4.NewPacketConn(must(net.ListenPacket("udp4", ":5353")))
	defer c.Close()
	must(0, c.SetControlMessage(ipv4.FlagDst|ipv4.FlagInterface, true))
	peer := must(net.Dial("udp4", "127.0.0.1:5353"))
	defer peer.Close()
	must(peer.Write([]byte("local")))
	receiveWithInfo("datagram", c)
}

func multicast() {
	c := ipv4.NewPacketConn(must(net.ListenPacket("udp4", "224.0.0.0:5353")))
	defer c.Close()
	must(0, c.SetControlMessage(ipv4.FlagDst|ipv4.FlagInterface, true))
	group := netip.MustParseAddr("224.0.0.251")
	for _, link := range must(net.Interfaces()) {
		if link.Name == "lo" || link.Name == "rt0" {
			must(0, c.JoinGroup(&link, &net.UDPAddr{IP: group.AsSlice()}))
		}
	}
	peer := dialByKernel(unix.SOCK_DGRAM, group, 5353)
	defer peer.Close()
	must(peer.Write([]byte("query")))
	receiveWithInfo("multicast", c)
}
