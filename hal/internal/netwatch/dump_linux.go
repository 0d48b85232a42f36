package netwatch

import (
	"encoding/binary"
	"iter"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// This file reads rtnetlink's lists for a NetworkWatch. Package netlink cannot list nexthop objects,
// and does not report all selectors of a rule.

var native = binary.NativeEndian

// netlinkBuffer is the size of a buffer that holds any datagram of rtnetlink, in bytes.
const netlinkBuffer = 64 << 10

// A dumper is a blocking netlink socket that requests lists. It is not safe for concurrent use.
type dumper struct {
	fd       int
	sequence uint32
	buf      []byte
}

// newDumper opens the socket in the namespace of the calling thread.
func newDumper() (*dumper, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	return &dumper{fd: fd, buf: make([]byte, netlinkBuffer)}, nil
}

func (d *dumper) close() { unix.Close(d.fd) }

// dump requests a list for all address families, and returns the entries that parse accepts. Each
// message that parse receives has at least headerLen bytes, and parse must not keep it.
func dump[T any](d *dumper, request uint16, headerLen int, parse func([]byte) (T, bool)) ([]T, error) {
	return netif.ReadList(func() (list []T, err error) {
		err = d.request(request, headerLen, func(message []byte) {
			if entry, ok := parse(message); ok {
				list = append(list, entry)
			}
		})
		return list, err
	})
}

// request calls visit with each message of a list. It returns netlink.ErrDumpInterrupted if the
// list has changed meanwhile.
func (d *dumper) request(kind uint16, headerLen int, visit func([]byte)) error {
	d.sequence++
	request := make([]byte, unix.SizeofNlMsghdr+headerLen)
	native.PutUint32(request, uint32(len(request)))
	native.PutUint16(request[4:], kind)
	native.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	native.PutUint32(request[8:], d.sequence)
	if _, err := unix.Write(d.fd, request); err != nil {
		return err
	}
	var interrupted error
	for {
		n, err := unix.Read(d.fd, d.buf)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(d.buf[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Seq != d.sequence {
				continue // the rest of a request that has failed
			}
			if m.Header.Flags&unix.NLM_F_DUMP_INTR != 0 {
				interrupted = netlink.ErrDumpInterrupted
			}
			isLast := m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR
			switch {
			case isLast && int32(uint32Of(m.Data)) < 0:
				return unix.Errno(-int32(uint32Of(m.Data)))
			case isLast:
				return interrupted
			case len(m.Data) >= headerLen:
				visit(m.Data)
			}
		}
	}
}

// attributes yields the type and the value of each attribute in b.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for record := range records(b, unix.SizeofRtAttr) {
			kind := native.Uint16(record[2:]) &^ unix.NLA_F_NESTED
			if !yield(kind, record[unix.SizeofRtAttr:]) {
				return
			}
		}
	}
}

// records yields the records in b. A record begins with its length in 16 bits, has at least
// headerLen bytes, and is padded to a multiple of four bytes.
func records(b []byte, headerLen int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := b; len(rest) >= headerLen; {
			n := int(native.Uint16(rest))
			if n < headerLen || n > len(rest) || !yield(rest[:n]) {
				return
			}
			rest = rest[min((n+3)&^3, len(rest)):]
		}
	}
}

// uint32Of returns the number at the start of b, or zero if b is too short.
func uint32Of(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return native.Uint32(b)
}

// addrOf returns the IP address in b, or the zero Addr if b has the wrong length.
func addrOf(b []byte) netip.Addr {
	addr, _ := netip.AddrFromSlice(b)
	return addr
}

// unspecifiedOf returns 0.0.0.0 for AF_INET, :: for AF_INET6, and false for other families.
func unspecifiedOf(family byte) (netip.Addr, bool) {
	switch family {
	case unix.AF_INET:
		return netip.IPv4Unspecified(), true
	case unix.AF_INET6:
		return netip.IPv6Unspecified(), true
	}
	return netip.Addr{}, false
}
