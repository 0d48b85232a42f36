package gate

import (
	"encoding/binary"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

var errOtherUser = inUse("another user listens on the port on some interface", stopOther)

// CheckOtherUsers returns an error that wraps EADDRINUSE if another user has a listener that overlaps a scope.
// Call it after Add. The gate moves its sockets between interfaces, and the kernel does not look for conflicts
// then. If the kernel does not list its sockets, CheckOtherUsers returns nil.
func CheckOtherUsers(scope Scope) error {
	o, err := openOwners(0)
	if err != nil {
		return nil
	}
	defer o.close()
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		for _, l := range o.listeners(family, scope.Addr.Port()) {
			if l.user != os.Geteuid() && l.user != 0 && l.isOnOneInterface && scope.Overlaps(l.scope) {
				return errOtherUser
			}
		}
	}
	return nil
}

// A listed describes a listening socket of the kernel.
type listed struct {
	scope            Scope // the IPv6 wildcard counts as dual-stack
	user             int
	isOnOneInterface bool
}

// listeners returns the listening sockets with a port.
func (o *owners) listeners(family byte, port uint16) (list []listed) {
	const requestLen = unix.SizeofNlMsghdr + 56
	native := binary.NativeEndian
	request := make([]byte, requestLen)
	native.PutUint32(request, requestLen)
	native.PutUint16(request[4:], unix.SOCK_DIAG_BY_FAMILY)
	native.PutUint16(request[6:], unix.NLM_F_REQUEST|unix.NLM_F_DUMP)
	body := request[unix.SizeofNlMsghdr:] // a struct inet_diag_req_v2
	body[0] = family
	body[1] = unix.IPPROTO_TCP
	native.PutUint32(body[4:], 1<<unix.BPF_TCP_LISTEN)
	big.PutUint16(body[8:], port)
	if _, err := unix.Write(o.fd, request); err != nil {
		return nil
	}

	// The offsets in a struct inet_diag_msg.
	const addrAt, interfaceAt, userAt, messageLen = 8, 40, 64, 72
	buffer := make([]byte, 32<<10)
	for {
		n, err := unix.Read(o.fd, buffer) // the kernel prepares the next part during a read
		if err != nil {
			return list
		}
		messages, _ := syscall.ParseNetlinkMessage(buffer[:n])
		for _, m := range messages {
			if m.Header.Type != unix.SOCK_DIAG_BY_FAMILY || len(m.Data) < messageLen {
				return list
			}
			addr := netip.AddrFrom16([16]byte(m.Data[addrAt:]))
			if family == unix.AF_INET {
				addr = netip.AddrFrom4([4]byte(m.Data[addrAt:]))
			}
			list = append(list, listed{
				scope:            Scope{Addr: netip.AddrPortFrom(addr, port), DualStack: addr == netip.IPv6Unspecified()},
				user:             int(native.Uint32(m.Data[userAt:])),
				isOnOneInterface: native.Uint32(m.Data[interfaceAt:]) != 0,
			})
		}
	}
}
