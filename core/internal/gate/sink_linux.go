package gate

import (
	"crypto/rand"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// A sink is a listener that drops every segment. It shares a port with the program's socket by SO_REUSEPORT,
// and a [steering] divides the segments between the two. A filter on the program's socket could not do that,
// because the kernel's own connections would inherit it.
type sink struct {
	fd    int
	guard int // see keepOthersOut; -1 if there is none
	index int // of the interface
}

// openSink opens the sink for a bound socket that does not listen yet.
func openSink(socket, index int, first steering) (*sink, error) {
	fd, err := openLike(socket)
	if err != nil {
		return nil, err
	}
	s := &sink{fd: fd, guard: -1, index: index}
	if err := s.listenBeside(socket, first); err != nil {
		// With SO_REUSEPORT the socket could join the listeners of a process that has been faster, and would
		// get no connections.
		_ = unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEPORT, 0)
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *sink) listenBeside(socket int, first steering) error {
	if err := silence(s.fd); err != nil {
		return err
	}
	// The socket was bound without SO_REUSEPORT, so its bind has failed if another program listens on the port.
	// A socket that has a program may begin to listen only if both sockets have SO_REUSEADDR too.
	for _, fd := range []int{socket, s.fd} {
		for _, option := range []int{unix.SO_REUSEADDR, unix.SO_REUSEPORT} {
			if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1); err != nil {
				return err
			}
		}
	}
	if err := bindLike(s.fd, socket); err != nil {
		return err
	}
	if err := s.steer(first); err != nil {
		return err
	}
	return unix.Listen(s.fd, 0)
}

// steer replaces the program. The kernel swaps it atomically, and keeps the old one after an error.
func (s *sink) steer(to steering) error {
	return to.compile(s.index).attach(s.fd, unix.SO_ATTACH_REUSEPORT_CBPF)
}

func (s *sink) close() {
	unix.Close(s.fd)
	if s.guard >= 0 {
		unix.Close(s.guard)
	}
}

// openLike opens a TCP socket that has the address family and the interface of another one.
func openLike(other int) (int, error) {
	family, err := unix.GetsockoptInt(other, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return -1, err
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	err = errors.Join(
		copyOption(fd, other, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX),
		copyOption(fd, other, unix.SOL_IPV6, unix.IPV6_V6ONLY),
	)
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// copyOption copies an option to a new socket. It does nothing if the other socket lacks the option.
func copyOption(to, from, level, name int) error {
	value, err := unix.GetsockoptInt(from, level, name)
	if err != nil {
		return nil
	}
	return unix.SetsockoptInt(to, level, name, value)
}

// silence makes a TCP socket drop every segment. Recent kernels require CAP_NET_ADMIN for a filter on such a
// socket. Without the capability, the socket gets a TCP-MD5 key that no peer knows (RFC 2385).
func silence(fd int) error {
	err := dropAll().attach(fd, unix.SO_ATTACH_FILTER)
	if err != unix.EPERM {
		return err
	}
	if err := requireSignatures(fd); err != nil {
		return fmt.Errorf("this kernel has no usable TCP-MD5, so the process needs CAP_NET_ADMIN: %w", err)
	}
	return nil
}

// requireSignatures gives a TCP socket a random key for all peers.
func requireSignatures(fd int) error {
	family, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return err
	}
	key := unix.TCPMD5Sig{Flags: unix.TCP_MD5SIG_FLAG_PREFIX, Keylen: 32}
	key.Addr.Family = uint16(family)
	rand.Read(key.Key[:key.Keylen])
	err = unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG_EXT, &key)
	if err != nil || family == unix.AF_INET {
		return err
	}
	// The IPv4 peers of an IPv6 socket need a key of their own, for the prefix ::ffff:0:0.
	const addressOffset = 6 // of sin6_addr, behind the port and the flow label
	copy(key.Addr.Data[addressOffset+10:], []byte{0xff, 0xff})
	return unix.SetsockoptTCPMD5Sig(fd, unix.IPPROTO_TCP, unix.TCP_MD5SIG_EXT, &key)
}

// loopbackIndex is the index of the loopback interface in every network namespace.
const loopbackIndex = 1

// keepOthersOut makes the binds of other sockets fail, once the socket and the sink listen. Otherwise a
// program of the same user could join them by SO_REUSEPORT, and would get no connection.
//
// It binds a third socket, the guard, without SO_REUSEPORT. The kernel allows that only while the guard is
// on another interface than the listeners. It needs CAP_NET_RAW to move a socket back, so keepOthersOut
// tries that with the guard before it touches the listeners. The port works without a guard.
func (s *sink) keepOthersOut(socket int) (err error) {
	moveTo := func(index int, sockets ...int) (err error) {
		for _, fd := range sockets {
			err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, index))
		}
		return err
	}
	home, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX)
	if err != nil {
		return err
	}
	if s.guard, err = openLike(socket); err != nil {
		return err
	}
	if err := moveTo(loopbackIndex, s.guard, s.guard); err != nil {
		return err
	}
	// SO_REUSEADDR lets the guard bind beside the connections of an earlier server. It must not keep the option.
	reuseAddr := func(value int) error { return unix.SetsockoptInt(s.guard, unix.SOL_SOCKET, unix.SO_REUSEADDR, value) }
	err = errors.Join(reuseAddr(1), moveTo(s.index, socket, s.fd))
	if err == nil {
		err = bindLike(s.guard, socket)
	}
	return errors.Join(err, reuseAddr(0), moveTo(home, socket, s.fd, s.guard))
}
