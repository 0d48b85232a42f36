package netwatch

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"
)

// A conn is a blocking netlink socket for requests. It is not safe for concurrent use.
type conn struct {
	fd       int
	sequence uint32
	out, in  []byte
}

// newConn opens a socket of rtnetlink in the namespace of the calling thread.
func newConn() (*conn, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	// The option makes the kernel filter its lists. Before Linux 4.20 it fails, and lists are complete.
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_GET_STRICT_CHK, 1)
	return &conn{fd: fd, out: make([]byte, 128), in: make([]byte, netlinkBuffer)}, nil
}

func (c *conn) close() { unix.Close(c.fd) }

// A message is a request that is being built.
type message []byte

// begin starts a request with the header of its kind. It overwrites the previous request.
func (c *conn) begin(kind uint16, header []byte) message {
	m := c.out[:unix.SizeofNlMsghdr]
	native.PutUint16(m[4:], kind)
	return append(m, header...)
}

// with appends an attribute.
func (m message) with(kind uint16, value []byte) message {
	m = native.AppendUint16(m, uint16(unix.SizeofRtAttr+len(value)))
	m = native.AppendUint16(m, kind)
	m = append(m, value...)
	return append(m, make([]byte, -len(value)&3)...)
}

func (m message) withUint32(kind uint16, n uint32) message {
	var value [4]byte
	native.PutUint32(value[:], n)
	return m.with(kind, value[:])
}

func (m message) withPort(kind, port uint16) message {
	var value [2]byte
	binary.BigEndian.PutUint16(value[:], port)
	return m.with(kind, value[:])
}

func (m message) withAddr(kind uint16, a netip.Addr) message {
	value := a.As16()
	return m.with(kind, value[len(value)-a.BitLen()/8:])
}

// send completes the header of a request, and sends it.
func (c *conn) send(m message, flags uint16) error {
	c.sequence++
	native.PutUint32(m, uint32(len(m)))
	native.PutUint16(m[6:], unix.NLM_F_REQUEST|flags)
	native.PutUint32(m[8:], c.sequence)
	_, err := unix.Write(c.fd, m)
	return err
}

// receive returns the next datagram, which is valid until the next call.
func (c *conn) receive() ([]byte, error) {
	for {
		n, err := unix.Read(c.fd, c.in)
		if err != unix.EINTR {
			return c.in[:max(n, 0)], err
		}
	}
}

// get sends a request for one object. It returns the response without the netlink header, which has
// at least headerLen bytes and is valid until the next request. Only an error in the kernel's
// response is a bare unix.Errno.
func (c *conn) get(m message, headerLen int) ([]byte, error) {
	if err := c.send(m, 0); err != nil {
		return nil, fmt.Errorf("write: %w", err)
	}
	for {
		response, err := c.receive()
		if err != nil {
			return nil, fmt.Errorf("read: %w", err)
		}
		if len(response) < unix.SizeofNlMsghdr+headerLen {
			return nil, fmt.Errorf("a response of %d bytes", len(response))
		}
		body := response[unix.SizeofNlMsghdr:]
		switch {
		case native.Uint32(response[8:]) != c.sequence: // the rest of a request that has failed
		case native.Uint16(response[4:]) == unix.NLMSG_ERROR:
			return nil, unix.Errno(-int32(uint32Of(body)))
		default:
			return body, nil
		}
	}
}

// interfaceName returns the name of an interface in the socket's namespace, or else its index.
func (c *conn) interfaceName(index int) string {
	var request unix.Ifreq
	request.SetUint32(uint32(index))
	if err := unix.IoctlIfreq(c.fd, unix.SIOCGIFNAME, &request); err != nil {
		return fmt.Sprint("interface ", index)
	}
	return request.Name()
}

// interfaceMTU returns the MTU of an interface in bytes, or zero. Unlike netlink, it does not wait for the kernel's
// configuration lock.
func (c *conn) interfaceMTU(index int) int {
	var request unix.Ifreq
	request.SetUint32(uint32(index))
	if unix.IoctlIfreq(c.fd, unix.SIOCGIFNAME, &request) != nil || unix.IoctlIfreq(c.fd, unix.SIOCGIFMTU, &request) != nil {
		return 0
	}
	return int(request.Uint32())
}

// isRunning reports whether an interface exists, is up and has a carrier.
func (c *conn) isRunning(index int) bool {
	var request unix.Ifreq
	request.SetUint32(uint32(index))
	return unix.IoctlIfreq(c.fd, unix.SIOCGIFNAME, &request) == nil &&
		unix.IoctlIfreq(c.fd, unix.SIOCGIFFLAGS, &request) == nil && request.Uint16()&unix.IFF_RUNNING != 0
}

// familyOf returns AF_INET or AF_INET6.
func familyOf(a netip.Addr) byte {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
