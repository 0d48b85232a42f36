package netif

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// AddHost gives the kernel's end of a virtual cable an address. It returns a function that removes the address,
// or nil if the address was there before.
func AddHost(nl *netlink.Handle, link netlink.Link, p netip.Prefix) (undo func(), err error) {
	name := link.Attrs().Name
	addr := &netlink.Addr{IPNet: &net.IPNet{
		IP:   p.Addr().AsSlice(),
		Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen()),
	}}
	list, err := AddrList(nl, link)
	if err != nil {
		return nil, fmt.Errorf("addresses of interface %s: %w", name, err)
	}
	if slices.ContainsFunc(list, func(a netlink.Addr) bool { return a.Equal(*addr) }) {
		return nil, nil // an address that is there already needs no privilege
	}
	if p.Addr().Is6() {
		// No duplicate address detection: we are the only other station on this
		// wire. So the address can be used at once.
		addr.Flags = unix.IFA_F_NODAD
	}
	err = nl.AddrAdd(link, addr)
	switch {
	case err == nil:
		return func() { _ = nl.AddrDel(link, addr) }, nil
	case errors.Is(err, unix.EPERM):
		return nil, fmt.Errorf("address %v for interface %s needs the capability CAP_NET_ADMIN, or have root run: ip address add %v dev %s: %w", p, name, p, name, err)
	case p.Addr().Is6() && (errors.Is(err, unix.EACCES) || errors.Is(err, unix.EOPNOTSUPP)):
		return nil, fmt.Errorf("address %v for interface %s: IPv6 is off (sysctl net.ipv6.conf.default.disable_ipv6=0): %w", p, name, err)
	}
	return nil, fmt.Errorf("address %v for interface %s: %w", p, name, err)
}

// BringUp brings an interface up. It returns a function that brings it down again, or nil if it was up before.
func BringUp(nl *netlink.Handle, link netlink.Link) (undo func(), err error) {
	name := link.Attrs().Name
	if link.Attrs().RawFlags&unix.IFF_UP != 0 {
		return nil, nil
	}
	if err := nl.LinkSetUp(link); err != nil {
		return nil, fmt.Errorf("bringing up interface %s (ip link set %s up): %w", name, name, err)
	}
	return func() { _ = nl.LinkSetDown(link) }, nil
}
