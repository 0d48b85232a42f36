package netconf

import (
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// maxRechecked limits the broadcasts that one sign of a move causes.
const maxRechecked = 60

// RecheckNeighbors probes the neighbors of an interface that may have moved to another network. It
// skips the neighbors that were resolved after the time moved. The other cores call it when
// they receive Events.Moved.
//
// Most signs of a move are false alarms, so the host keeps using a MAC address until the first
// reply replaces it, or until maxProbes probes have failed. With maxRechecked neighbors or more,
// all entries are kept until their regular probes fail.
func (m *Manager) RecheckNeighbors(nic tcpip.NICID, moved time.Time) {
	n := &m.neighbors
	n.mu.Lock()
	list := slices.DeleteFunc(sortedNeighbors(n.manageable), func(k Neighbor) bool {
		return k.nic != nic || n.resolvedAt[k].After(moved)
	})
	if len(list) < maxRechecked {
		for _, k := range list {
			n.unconfirmed[k] = 0
		}
	}
	n.mu.Unlock()
	if n.recheckTimer == nil {
		n.recheckTimer = n.clock.AfterFunc(0, n.probeUnconfirmed)
	} else {
		n.recheckTimer.Reset(0)
	}
}

// probeUnconfirmed probes the neighbors that have not replied since RecheckNeighbors, and removes
// the entries whose last probe has failed.
func (n *neighbors) probeUnconfirmed() {
	var probed, gone []Neighbor
	n.mu.Lock()
	for _, k := range sortedNeighbors(n.unconfirmed) {
		if n.unconfirmed[k] < maxProbes {
			n.unconfirmed[k]++
			probed = append(probed, k)
		} else {
			gone = append(gone, k)
		}
	}
	n.mu.Unlock()
	for _, k := range gone {
		n.st.RemoveNeighbor(k.nic, gv.Protocol(k.ip()), k.addr)
	}
	for _, k := range probed {
		requestMAC(n.st, k, tcpip.Address{}, "") // ask all hosts, because another host may have the address now
	}
	if len(probed) > 0 {
		n.recheckTimer.Reset(retransTimer)
	}
}

// confirm records that an ARP packet or an advertisement has named the MAC address of a neighbor.
// It reports whether the caller must write that address to the neighbor's dynamic entry. That can
// be necessary for two reasons. gVisor ignores a new address in an ARP reply. And although it
// adopts the address of a solicited advertisement with the override flag, it does not report that
// change for a reachable entry.
func (n *neighbors) confirm(k Neighbor, f stack.ReachabilityConfirmationFlags) (mustWrite bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, wasUnconfirmed := n.unconfirmed[k]
	delete(n.unconfirmed, k)
	return wasUnconfirmed || (n.resolved[k] && f.Solicited && f.Override)
}
