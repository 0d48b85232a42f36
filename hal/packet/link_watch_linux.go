package packet

import (
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/netwatch"
)

// subscribe subscribes to the changes of interfaces and routes, in the namespace of the calling
// thread. A packet socket reports once that its interface went down, and reports nothing if the
// interface is deleted after that. A host that only waits for clients would wait for ever.
func subscribe() (*netwatch.Subscription, error) {
	s, err := netwatch.Subscribe(unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("netlink: changes of interfaces: %w", err)
	}
	return s, nil
}

// kernelChanged handles a notification. Of the routes, only those of type local matter. The kernel
// has such a route for each of its addresses.
func (d *device) kernelChanged(m syscall.NetlinkMessage) {
	const routeType = 7 // the offset of rtmsg.rtm_type
	switch {
	case m.Header.Type != unix.RTM_NEWROUTE && m.Header.Type != unix.RTM_DELROUTE:
		d.failover.Notice(m, d.index)
		d.linkChanged()
	case len(m.Data) > routeType && m.Data[routeType] == unix.RTN_LOCAL:
		d.localRoutesChanged()
	}
}

// TakeEvents reports a failover of the interface, after which a host announces its addresses.
func (d *device) TakeEvents() []string { return d.failover.TakeEvents() }

// notificationsLost checks the state that kernelChanged might have missed. A failover stays lost.
func (d *device) notificationsLost() {
	d.linkChanged()
	d.localRoutesChanged()
}
