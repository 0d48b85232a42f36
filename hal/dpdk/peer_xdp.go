//go:build dpdk && cgo && linux

package dpdk

import (
	"errors"

	"github.com/vishvananda/netlink"

	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// watchXDP returns a function that reports whether an interface of the calling thread's namespace
// still exists and has an XDP program. In doubt, the function reports true. release closes
// its netlink socket.
func watchXDP(index int) (attached func() bool, release func(), err error) {
	nl, err := netif.NewHandle()
	if err != nil {
		return nil, nil, err
	}
	return func() bool {
		link, err := nl.LinkByIndex(index)
		if err != nil {
			return !errors.As(err, new(netlink.LinkNotFoundError))
		}
		x := link.Attrs().Xdp
		return x == nil || x.Attached
	}, nl.Close, nil
}
