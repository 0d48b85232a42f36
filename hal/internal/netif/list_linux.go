package netif

import (
	"errors"

	"github.com/vishvananda/netlink"
)

// maxReads is how often a list is read if it changes during each read.
const maxReads = 50

// ReadList returns a list from the kernel. The kernel marks a list that has changed while it was
// read, because entries may be missing or duplicate (netlink/intro, "Dump consistency"). Such a list
// is read again. If it changes during every read, the entries of all reads are returned: some may be
// out of date, but none is missing.
func ReadList[T any](read func() ([]T, error)) ([]T, error) {
	var all []T
	for range maxReads {
		list, err := read()
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			return list, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// AddrList returns the kernel's addresses on an interface, or on all interfaces if link is nil.
func AddrList(nl *netlink.Handle, link netlink.Link) ([]netlink.Addr, error) {
	return ReadList(func() ([]netlink.Addr, error) { return nl.AddrList(link, netlink.FAMILY_ALL) })
}

// LinkList returns the interfaces of the calling thread's network namespace.
func LinkList() ([]netlink.Link, error) {
	return ReadList(netlink.LinkList)
}

// RouteList returns the routes of all tables that keep accepts. There may be a million others.
func RouteList(nl *netlink.Handle, keep func(netlink.Route) bool) ([]netlink.Route, error) {
	all := &netlink.Route{} // its table is unspecified
	return ReadList(func() (list []netlink.Route, err error) {
		// Not RouteListFiltered: it returns no routes if the list has changed.
		err = nl.RouteListFilteredIter(netlink.FAMILY_ALL, all, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
			if keep(r) {
				list = append(list, r)
			}
			return true
		})
		return list, err
	})
}
