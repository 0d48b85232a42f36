package netconf

import (
	"log/slog"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// A host moves if its cable is put into another network, if its machine wakes up elsewhere, or if its virtual machine
// is migrated. No device reports that. So these signs make the host ask its network again:
//
//   - The link comes up.
//   - The routers fall silent or respond again, or one has another MAC address (see [router]).
//   - The host has not run for a while.
//
// A sign can mislead. So the host keeps its addresses and routes until a server or a router has others for it.

const (
	watchInterval = time.Second
	longestPause  = 10 * time.Second // of wall-clock time, between two calls of watch; a longer one is a sign of a move
)

// beginWatch calls watch for an interface from now on, unless it can neither move nor get addresses from its network.
func (i *iface) beginWatch() {
	if i.m.follower || i.dhcp == nil && !i.cfg.SLAAC && (!i.m.clock.IsReal() || i.cfg.Device.Info().InProcess) {
		return
	}
	last := i.m.clock.Now()
	i.watchTimer = i.m.clock.AfterFunc(0, func() {
		if i.failed != nil {
			return
		}
		now := i.m.clock.Now()
		// The monotonic clock stands still while the machine is suspended, and Round(0) leaves it out.
		i.moved = i.moved || now.Round(0).Sub(last.Round(0)) > longestPause
		last = now
		i.watch(now)
		i.watchTimer.Reset(watchInterval)
	})
}

// watch does the periodic work of an interface. The turn has checked the state of its link.
func (i *iface) watch(now time.Time) {
	if i.cfg.SLAAC {
		i.expireAdvertised(now)
	}
	if i.linkDown {
		return
	}
	i.probeRouters()
	if i.moved {
		i.moved = false
		i.reattach(now)
	}
	if i.cfg.SLAAC {
		i.solicitRouters(now)
	}
}

// setLinkDown records the state of an interface's link.
func (i *iface) setLinkDown(down bool) {
	if down == i.linkDown || i.m.follower {
		return
	}
	i.log(slog.LevelInfo, "the link has changed", "up", !down)
	i.linkDown, i.moved = down, true
	i.m.events.Dirty()
}

// reattach asks the network of an interface for its configuration again (RFC 2131, section 3.7; RFC 4861,
// section 6.3.7), and announces the configured addresses there.
func (i *iface) reattach(now time.Time) {
	i.log(slog.LevelInfo, "the host may have moved to another network")
	i.m.ForgetNeighbors(i.id)
	i.m.events.Moved(i.id)
	for _, p := range i.configured() {
		i.announce(p.Addr())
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

// pollInterval is the time between two checks of the devices. Device.Info takes a lock in some drivers, so it is not called in
// every turn.
const pollInterval = 100 * time.Millisecond

// Poll notices changes of the devices' link state and MTU, such as by "ip link set mtu". The core calls it at the start of
// each turn, with the time of its clock.
func (m *Manager) Poll(now int64) {
	if now-m.polled >= int64(pollInterval) {
		m.pollDevices(now)
	}
}

func (m *Manager) pollDevices(now int64) {
	m.polled = now
	if m.cfg.Foreign {
		m.updateForwarding(true) // the program's code may use the stack at any time
	}
	for _, i := range m.interfaces {
		if i.failed == nil {
			info := i.cfg.Device.Info()
			i.updateMTU(info.MTU)
			i.setLinkDown(info.Link == hal.LinkDown)
			if info.Guests != i.guests { // the link may have been down for too short a time to notice
				i.guests, i.moved = info.Guests, i.moved || i.guests > 0
			}
		}
	}
}
