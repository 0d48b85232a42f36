package main

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// sockaddr returns the family and the socket address of a text such as 10.0.0.1:9.
func sockaddr(address string) (family int, _ syscall.Sockaddr) {
	a := netip.MustParseAddrPort(address)
	if a.Addr().Is4() {
		return syscall.AF_INET, &syscall.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return syscall.AF_INET6, &syscall.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}

// useSyscall makes a call on a new socket of package syscall, which it first binds to local unless
// that is "-". A datagram contains the name of the call.
func useSyscall(call, local, peer string) error {
	family, to := sockaddr(peer)
	kind, data := syscall.SOCK_DGRAM, []byte(call)
	if call == "listen" {
		kind = syscall.SOCK_STREAM
	}
	fd, err := syscall.Socket(family, kind, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(fd)
	if local != "-" {
		_, from := sockaddr(local)
		if err := syscall.Bind(fd, from); err != nil {
			return err
		}
	}
	switch call {
	case "listen":
		return syscall.Listen(fd, 1)
	case "connect":
		if err = syscall.Connect(fd, to); err == nil {
			_, err = syscall.Write(fd, data)
		}
		return err
	case "sendmsg":
		return syscall.Sendmsg(fd, data, nil, to, 0)
	case "sendmmsg":
		return sendSecond(fd, data, netip.MustParseAddrPort(peer))
	case "duplicate":
		return sendOnDuplicate(fd, data, to)
	case "concurrent":
		return sendConcurrently(fd, data, to)
	}
	return syscall.Sendto(fd, data, 0, to)
}

// sendSecond sends a batch whose first message goes to localhost, and the second to an IPv4 peer.
func sendSecond(fd int, data []byte, peer netip.AddrPort) error {
	var batch [2]struct {
		syscall.Msghdr
		n uint32
	}
	for i, ip := range [][4]byte{{127, 0, 0, 1}, peer.Addr().As4()} {
		name := &syscall.RawSockaddrInet4{Family: syscall.AF_INET, Addr: ip, Port: peer.Port()<<8 | peer.Port()>>8}
		batch[i].Name, batch[i].Namelen = (*byte)(unsafe.Pointer(name)), syscall.SizeofSockaddrInet4
		batch[i].Iov, batch[i].Iovlen = &syscall.Iovec{Base: &data[0], Len: uint64(len(data))}, 1
	}
	sendmmsg := map[string]uintptr{"amd64": 307, "arm64": 269}[runtime.GOARCH]
	if _, _, errno := syscall.Syscall6(sendmmsg, uintptr(fd), uintptr(unsafe.Pointer(&batch)), 2, 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// sendOnDuplicate sends on a duplicate of fd, which has the number of a closed socket of package net.
func sendOnDuplicate(fd int, data []byte, to syscall.Sockaddr) error {
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	var number uintptr
	raw, _ := c.SyscallConn()
	raw.Control(func(fd uintptr) { number = fd })
	c.Close()
	duplicate, _, errno := syscall.Syscall(syscall.SYS_FCNTL, uintptr(fd), syscall.F_DUPFD, number)
	if errno != 0 {
		return errno
	}
	defer syscall.Close(int(duplicate))
	return syscall.Sendto(int(duplicate), data, 0, to)
}

// sendConcurrently sends to an IPv4 peer while other goroutines send to localhost. It succeeds if any
// send to the peer does.
func sendConcurrently(fd int, data []byte, to syscall.Sockaddr) error {
	var senders sync.WaitGroup
	var hasSent atomic.Bool
	for i := 0; i < 8; i++ {
		senders.Add(1)
		go func(peer syscall.SockaddrInet4) { // a send writes to its address
			defer senders.Done()
			for j := 0; j < 500; j++ {
				syscall.Sendto(fd, data, 0, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: 9})
				if syscall.Sendto(fd, data, 0, &peer) == nil {
					hasSent.Store(true)
				}
			}
		}(*to.(*syscall.SockaddrInet4))
	}
	senders.Wait()
	if hasSent.Load() {
		return nil
	}
	return syscall.Sendto(fd, data, 0, to)
}

// dialedServers returns the addresses that the Dial function of a resolver gets during a lookup.
func dialedServers() string {
	var servers []string
	r := net.Resolver{Dial: func(_ context.Context, _, address string) (net.Conn, error) {
		if !slices.Contains(servers, "<"+address+">") {
			servers = append(servers, "<"+address+">")
		}
		return nil, errors.ErrUnsupported
	}}
	r.LookupIP(context.Background(), "ip4", "db.test.")
	return strings.Join(servers, " ")
}

// lookupAt looks a name up at a server, whatever resolv.conf says.
func lookupAt(server, name string) (string, error) {
	r := net.Resolver{Dial: func(_ context.Context, network, _ string) (net.Conn, error) { return net.Dial(network, server) }}
	addrs, err := r.LookupHost(context.Background(), name)
	return strings.Join(addrs, " "), err
}
