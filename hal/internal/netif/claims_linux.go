package netif

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// The kernel lets several processes open some interfaces. If two hosts then receive the packets of one address, each
// resets the connections of the other. They cannot detect that by ARP, because neither receives what the other sends.

// AddrClaims are the IP addresses that one device uses on an interface. No other device, of any process, can claim them
// there. The zero value claims nothing and refuses nothing. It is not safe for concurrent use.
//
// A claim is a lock on one byte of the network namespace's file (fcntl(2), "Open file description locks"). So it needs no
// privilege and no directory, holds across containers that share the namespace, and ends when its process is killed.
type AddrClaims struct {
	namespace *os.File // nil: there is no /proc
	index     int      // of the interface
	held      []netip.Addr
}

// NewAddrClaims returns the claims of a device on an interface, by its index in the namespace of the calling thread.
func NewAddrClaims(index int) AddrClaims {
	namespace, _ := os.Open("/proc/thread-self/ns/net") // the device works without it
	return AddrClaims{namespace: namespace, index: index}
}

// Set replaces the claimed addresses. If another device has one of them, Set changes nothing and returns an error that
// wraps EADDRINUSE. Two devices that claim an address at the same instant may both be refused.
//
// Link-local IPv6 addresses are not claimed: hosts of the same name generate the same one, and can still serve their
// other addresses.
func (c *AddrClaims) Set(addrs []netip.Addr) error {
	if c.namespace == nil {
		return nil
	}
	var wanted []netip.Addr
	for _, a := range addrs {
		if a = a.Unmap().WithZone(""); a.Is6() && a.IsLinkLocalUnicast() {
			continue
		}
		wanted = append(wanted, a)
		if !slices.Contains(c.held, a) && !c.claim(a) {
			c.releaseExcept(wanted, c.held)
			return fmt.Errorf("address %v is in use by another Ringtail host on this interface: stop that host, or choose another address (with DHCP or SLAAC, another host name): %w", a, unix.EADDRINUSE)
		}
	}
	c.releaseExcept(c.held, wanted)
	c.held = wanted
	return nil
}

// Close releases all addresses.
func (c *AddrClaims) Close() {
	if c.namespace != nil {
		c.releaseExcept(c.held, nil) // a child process has the descriptor too, from its fork to its exec
		c.namespace.Close()
	}
	*c = AddrClaims{}
}

// claim locks an address, and reports whether no other device has locked it. The file cannot be opened for writing, so
// the lock is a shared one, and claim then asks whether an exclusive lock would conflict.
func (c *AddrClaims) claim(a netip.Addr) bool {
	c.lock(unix.F_OFD_SETLK, unix.F_RDLCK, a)
	return c.lock(unix.F_OFD_GETLK, unix.F_WRLCK, a) != unix.F_RDLCK
}

func (c *AddrClaims) releaseExcept(addrs, kept []netip.Addr) {
	for _, a := range addrs {
		if !slices.Contains(kept, a) {
			c.lock(unix.F_OFD_SETLK, unix.F_UNLCK, a)
		}
	}
}

// lock executes a command for the byte of an address, and returns the type of lock that the kernel reports. On a kernel
// without these locks that is the given type. Hosts of different releases must compute the same offset.
func (c *AddrClaims) lock(command int, kind int16, a netip.Addr) int16 {
	sum := sha256.Sum256(fmt.Appendf(nil, "ringtail %d %v", c.index, a))
	l := unix.Flock_t{Type: kind, Start: int64(binary.BigEndian.Uint64(sum[:]) >> 2), Len: 1}
	_ = unix.FcntlFlock(c.namespace.Fd(), command, &l)
	return l.Type
}

// CheckOwnsQueues returns an error that wraps EBUSY if a TAP or TUN has more queues than the caller's own. The kernel
// spreads packets over all of them, so a host would miss the packets of its connections, and reset those of another host.
// Queues that their process has disabled receive nothing, and do not count.
func CheckOwnsQueues(nl *netlink.Handle, index, own int) error {
	link, _ := nl.LinkByIndex(index) // if the interface is gone, the device reports that
	if t, ok := link.(*netlink.Tuntap); ok && t.Queues > own {
		return fmt.Errorf("interface %s is in use by another process, which would get a part of this host's packets (lsof %s may tell which; or choose another name): %w", t.Name, TunFile, unix.EBUSY)
	}
	return nil
}
