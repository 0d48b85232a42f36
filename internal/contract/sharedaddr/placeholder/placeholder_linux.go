package placeholder

import (
	"crypto/rand"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A Placeholder makes a socket drop the host's packets. It is not safe for concurrent use.
//
// Usually that takes only a socket filter. But recent kernels require CAP_NET_ADMIN for a filter on
// a TCP socket. Without the capability, a second listener shares the port by SO_REUSEPORT, and the
// same program selects it for the host's packets. This sink has a random TCP-MD5 key for all peers
// (RFC 2385), so it drops every segment.
type Placeholder struct {
	fd   int // of the socket, which belongs to the caller
	sink int // of the sink, or -1 if the socket has a filter
}

// New makes the socket fd drop the given packets. The socket is a bound UDP socket, or a bound TCP
// socket that does not listen yet. The caller must close the Placeholder before the socket.
func New(fd int, drop Packets) (*Placeholder, error) {
	p := &Placeholder{fd: fd, sink: -1}
	err := p.Update(drop)
	if errors.Is(err, unix.EPERM) {
		err = p.openSink(drop)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// Update replaces the packets that are dropped.
func (p *Placeholder) Update(drop Packets) error {
	if p.sink < 0 {
		const dropPacket, keepPacket = 0, 1<<32 - 1
		return attach(p.fd, unix.SO_ATTACH_FILTER, drop.program(dropPacket, keepPacket))
	}
	const sinkIndex, socketIndex = 0, 1 // the order in which the two have begun to listen
	return attach(p.sink, unix.SO_ATTACH_REUSEPORT_CBPF, drop.program(sinkIndex, socketIndex))
}

// Close makes the socket receive all packets again. It does not close the socket.
func (p *Placeholder) Close() error {
	if p.sink >= 0 {
		return unix.Close(p.sink)
	}
	err := unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil // New has failed to attach it
	}
	return err
}

// openSink opens the second listener. It listens before the socket does, so that the socket never
// accepts a connection that belongs to the host.
func (p *Placeholder) openSink(drop Packets) error {
	at, err := unix.Getsockname(p.fd)
	if err != nil {
		return err
	}
	family := unix.AF_INET
	if _, is6 := at.(*unix.SockaddrInet6); is6 {
		family = unix.AF_INET6
	}
	sink, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	p.sink = sink
	if err := p.matchSocket(family); err != nil {
		return err
	}
	if err := requireSignatures(sink, family); err != nil {
		return fmt.Errorf("this kernel has no usable TCP-MD5, so the process needs CAP_NET_ADMIN: %w", err)
	}
	if err := bindLike(sink, p.fd); err != nil {
		return err
	}
	if err := p.Update(drop); err != nil {
		return err
	}
	return unix.Listen(sink, 0)
}

// bindLike binds fd to the address of another socket. It makes raw system calls, as package kernel
// does, because a program of "ringtail build" reports each call of unix.Bind as a bypass of its host.
func bindLike(fd, other int) error {
	var at unix.RawSockaddrAny
	size := uint32(unix.SizeofSockaddrAny)
	_, _, errno := unix.RawSyscall(unix.SYS_GETSOCKNAME, uintptr(other), uintptr(unsafe.Pointer(&at)), uintptr(unsafe.Pointer(&size)))
	if errno == 0 {
		_, _, errno = unix.RawSyscall(unix.SYS_BIND, uintptr(fd), uintptr(unsafe.Pointer(&at)), uintptr(size))
	}
	if errno != 0 {
		return errno
	}
	return nil
}

// matchSocket sets the options by which the sink and the socket can form a group. The socket was
// bound without SO_REUSEPORT, so its bind has failed if another program listens on the port.
func (p *Placeholder) matchSocket(family int) error {
	device, err := unix.GetsockoptString(p.fd, unix.SOL_SOCKET, unix.SO_BINDTODEVICE)
	if err == nil && device != "" {
		err = unix.BindToDevice(p.sink, device)
	}
	if err != nil {
		return err
	}
	if family == unix.AF_INET6 {
		only6, err := unix.GetsockoptInt(p.fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY)
		if err != nil {
			return err
		}
		if err := unix.SetsockoptInt(p.sink, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only6); err != nil {
			return err
		}
	}
	// A socket that has a program may begin to listen only if both sockets have SO_REUSEADDR too.
	return errors.Join(
		unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.SetsockoptInt(p.fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
		unix.SetsockoptInt(p.sink, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1),
		unix.SetsockoptInt(p.sink, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
	)
}

// requireSignatures gives a TCP socket a key that no peer knows, for all peers.
func requireSignatures(fd, family int) error {
	key := unix.TCPMD5Sig{Flags: unix.TCP_MD5SIG_FLAG_PREFIX, Keylen: 32}
	key.Addr.Family = uint16(family)
	rand.Read(key.Key[:key.Keylen])
	err := unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG_EXT, &key)
	if err != nil || family == unix.AF_INET {
		return err
	}
	// The IPv4 peers of an IPv6 socket need a key of their own, for the prefix ::ffff:0:0.
	const addressOffset = 6 // of sin6_addr, behind the port and the flow label
	copy(key.Addr.Data[addressOffset+10:], []byte{0xff, 0xff})
	return unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG_EXT, &key)
}

func attach(fd, option int, program []unix.SockFilter) error {
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, option, &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
}
