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

// This file reads rtnetlink's lists for a NetworkWatch, and the parts of their messages.

var native = binary.NativeEndian

// netlinkBuffer is the size of a buffer that holds any datagram of rtnetlink, in bytes.
const netlinkBuffer = 64 << 10

// dump requests a list, and returns the entries that parse accepts. header selects the entries, if
// the kernel can filter them. Each message that parse receives is at least as long as header, and
// parse must not keep it.
func dump[T any](c *conn, request uint16, header []byte, parse func([]byte) (T, bool)) ([]T, error) {
	return netif.ReadList(func() (list []T, err error) {
		err = c.list(request, header, func(message []byte) {
			if entry, ok := parse(message); ok {
				list = append(list, entry)
			}
		})
		return list, err
	})
}

// list calls visit with each message of a list. It returns netlink.ErrDumpInterrupted if the list has
// changed meanwhile.
func (c *conn) list(kind uint16, header []byte, visit func([]byte)) error {
	if err := c.send(c.begin(kind, header), unix.NLM_F_DUMP); err != nil {
		return err
	}
	var interrupted error
	for {
		datagram, err := c.receive()
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(datagram)
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Seq != c.sequence {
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
			case len(m.Data) >= len(header):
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

// attribute returns the value of the first attribute of a type in b, or nil.
func attribute(b []byte, wanted uint16) []byte {
	for kind, value := range attributes(b) {
		if kind == wanted {
			return value
		}
	}
	return nil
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
