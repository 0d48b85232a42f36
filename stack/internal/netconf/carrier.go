package netconf

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A driver may restart a NIC when it opens it, and the NIC then negotiates its link for some
// seconds. Packets are lost meanwhile, including the probes for duplicate addresses. So the host
// waits for the first carrier, and checks its addresses again.

// A negotiator is a device that may be a NIC. The link of any other device comes up when a program
// opens its other end, and the host does not wait for that.
type negotiator interface {
	NegotiatesLink() bool
}

// carrierTimeout is how long Ready waits for the carrier.
const carrierTimeout = 9 * time.Second

// awaitCarrier makes Ready wait if the interface is a NIC whose link is down.
func (i *iface) awaitCarrier() {
	isDown := func() bool { return i.cfg.Device.Info().Link == hal.LinkDown }
	nic, ok := hal.As[negotiator](i.cfg.Device)
	if !ok || !nic.NegotiatesLink() || !i.m.isFirstCore || !isDown() {
		return
	}
	carrier := requirement{nic: i.id, kind: needCarrier}
	i.m.readiness.expect(carrier)
	i.awaitsCarrier = true
	timeout := i.m.clock.AfterFunc(carrierTimeout, func() {
		i.log(slog.LevelWarn, "the NIC has no carrier, so the host is unreachable on it: check the cable and the switch's port")
		i.m.readiness.satisfy(carrier)
	})
	var poll func()
	poll = func() {
		switch {
		case i.failed != nil:
		case isDown():
			i.m.clock.AfterFunc(pollInterval, poll)
		default:
			timeout.Stop()
			i.awaitsCarrier = false
			for _, p := range i.configured() {
				i.recheck(p.Addr().Unmap())
			}
			i.m.readiness.satisfy(carrier)
		}
	}
	i.m.clock.AfterFunc(pollInterval, poll)
}

// recheck repeats duplicate address detection for a configured address, and then announces it.
func (i *iface) recheck(a netip.Addr) {
	// A NIC checks the addresses of both IP versions or of neither, so checksIPv4 also applies to
	// IPv6 addresses.
	if !i.checksIPv4 {
		i.announce(a)
		return
	}
	check := requirement{nic: i.id, kind: needRecheck, addr: a}
	i.m.readiness.expect(check)
	// gVisor would merge this check into the first check, whose probes may all have been lost.
	if i.m.readiness.isPending(requirement{nic: i.id, kind: needAddress, addr: a}) && i.m.Err() == nil {
		i.m.clock.AfterFunc(pollInterval, func() { i.recheck(a) })
		return
	}
	i.checkDuplicate(check)
}

// isRechecking reports whether the second check of an address is under way.
func (i *iface) isRechecking(a netip.Addr) bool {
	return i.m.readiness.isPending(requirement{nic: i.id, kind: needRecheck, addr: a.Unmap()})
}

// noticeHolder checks whether the source of a neighbor advertisement is an address that the host
// is checking again. gVisor drops packets from the host's own addresses, so it would miss the reply
// to the second check.
func (i *iface) noticeHolder(source netip.Addr, mac hal.MAC) {
	holder := tcpip.LinkAddress(mac[:])
	if i.isRechecking(source) && i.m.hasAddress(source) && holder != i.bridge.LinkAddress() {
		i.giveUp(source, holder)
	}
}

// ReadyExceptCarrier is like Ready, but waits neither for a NIC's carrier nor for the checks that
// follow the carrier. Any goroutine may call it.
func (m *Manager) ReadyExceptCarrier() <-chan struct{} {
	m.readiness.mu.Lock()
	defer m.readiness.mu.Unlock()
	return m.readiness.doneExceptCarrier
}

// lacksOnlyCarrier reports whether all pending requirements are due to a late carrier. The caller
// holds r.mu.
func (r *readiness) lacksOnlyCarrier() bool {
	for q := range r.pending {
		if q.kind != needCarrier && q.kind != needRecheck {
			return false
		}
	}
	return true
}
