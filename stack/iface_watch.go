package stack

import (
	"fmt"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
)

// A host moves if its cable is put into another network, if its machine wakes up elsewhere, or if its virtual machine
// is migrated. No device reports that. So these signs make the host ask its network again:
//
//   - The link comes up.
//   - The routers fall silent or answer again, or one has another link address (addr_routers.go).
//   - The host has not run for a while.
//
// A sign can mislead. So the host keeps its addresses and routes until a server or a router has others for it.

const (
	watchInterval = time.Second
	longestPause  = 10 * time.Second // of the calendar, between two calls of watch; a longer one is a sign of a move
)

// beginWatch calls watch for an interface from now on, unless it can neither move nor get addresses from its network.
func (h *Host) beginWatch(i *iface) {
	if h.isSecondary() || i.dhcp == nil && !i.slaac && (!h.clock.IsReal() || i.dev.Info().InProcess) {
		return
	}
	last := h.Now()
	i.watch = h.clock.AfterFunc(0, func() {
		if i.failed != nil {
			return
		}
		now := h.Now()
		// The monotonic clock stands still while the machine is suspended, and Round(0) leaves it out.
		i.moved = i.moved || now.Round(0).Sub(last.Round(0)) > longestPause
		last = now
		h.watch(i, now)
		i.watch.Reset(watchInterval)
	})
}

// watch does the periodic work of an interface. The turn has checked the state of its link.
func (h *Host) watch(i *iface, now time.Time) {
	if i.slaac {
		h.expireAdvertised(i, now)
	}
	if i.linkDown {
		return
	}
	h.probeRouters(i)
	if i.moved {
		i.moved = false
		h.reattach(i, now)
	}
	if i.slaac {
		h.solicitRouters(i, now)
	}
}

// setLinkDown records the state of an interface's link.
func (h *Host) setLinkDown(i *iface, down bool) {
	if down == i.linkDown || h.isSecondary() {
		return
	}
	h.log.Info("the link has changed", "host", h.name, "interface", i.name, "up", !down)
	i.linkDown, i.moved = down, true
	h.due.add(dueReconfigure)
}

// reattach asks the network of an interface for its configuration again (RFC 2131, section 3.7; RFC 4861,
// section 6.3.7), and announces the configured addresses there.
func (h *Host) reattach(i *iface, now time.Time) {
	h.log.Info("the network may be another one", "host", h.name, "interface", i.name)
	h.forgetNeighbors(i.id)
	h.onOtherCores(func(c *Host) { c.forgetNeighbors(i.id) })
	for _, p := range i.configured() {
		h.announce(i, p.Addr())
	}
	for _, r := range i.routers {
		r.wait, r.mac = 0, ""
	}
	if i.dhcp != nil {
		i.dhcp.do(i.dhcp.machine.Reattach(now))
	}
	i.ra.moved, i.ra.answered = now, time.Time{}
	i.ra.solicitAt, i.ra.solicitDelay = now, 0
}

// abortConnections ends the TCP connections of an address that belongs to a network which the host has left. They
// could only time out, and a client would wait that long before it connects again.
func (h *Host) abortConnections(local netip.Addr) {
	if !h.isSecondary() {
		h.onOtherCores(func(c *Host) { c.abortConnections(local) })
	}
	err := fmt.Errorf("%w: the host has moved to a network where it does not have the address %v", syscall.ECONNABORTED, local)
	h.sockets.Walk().InTurns(h.clock, func(s *socket) {
		if s.network.Stream() && (s.connected || s.dialed) && s.failure == nil && gv.IP(s.localAddress().Addr).Unmap() == local {
			s.abort(err)
		}
	}, nil)
}
