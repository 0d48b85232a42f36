//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// maxGroups is how many multicast addresses fit into the message that an igb or ixgbe VF sends to
// its PF.
const maxGroups = 30

// A groupFilter is the state of a port's list of multicast groups.
type groupFilter struct {
	needsList    bool        // all-multicast mode may have no effect; set by the opening
	isIncomplete atomic.Bool // the port's list lacks some groups

	// device.mu guards these fields.
	local     *hal.Local // the last argument of SetLocal
	installed []hal.MAC  // the list that the port has; nil after a failure
}

// SetLocal implements [hal.Steerer]. It installs the list of multicast groups on a NIC whose
// all-multicast mode may have no effect. If the list is incomplete, the device relies on
// all-multicast mode, and reports a warning.
func (d *device) SetLocal(l hal.Local) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return hal.ErrClosed
	}
	l.Groups = slices.Clone(l.Groups)
	d.groups.local = &l
	d.installGroups()
	return nil
}

// installGroups gives the port the groups of the last SetLocal, if possible. The caller holds d.mu.
func (d *device) installGroups() {
	if !d.groups.needsList || d.groups.local == nil || !d.mayUsePort() {
		return
	}
	macs, isComplete := groupMACs(d.groups.local.Groups)
	if !slices.Equal(macs, d.groups.installed) && d.setGroups(macs) != nil {
		macs = nil
		isComplete = false
	}
	d.groups.installed = macs
	d.groups.isIncomplete.Store(!isComplete)
	if d.nic.driver.listsOrAll { // the list is preferred, because QEMU's igb ignores all-multicast mode
		C.rt_port_set_allmulticast(d.port, C.int(toInt(!isComplete || d.groups.local.AnyAddr)))
	}
}

// setGroups replaces the port's list of groups. A bond does not pass the list on to its members.
func (d *device) setGroups(macs []hal.MAC) error {
	if d.nic.bond == nil {
		return setGroups(d.port, macs)
	}
	var errs []error
	for _, m := range d.nic.bond.members {
		errs = append(errs, setGroups(m.port, macs))
	}
	return errors.Join(errs...)
}

// groupMACs returns up to maxGroups MAC addresses for groups, and whether that covers all groups.
// Link-local groups come first, because neighbor discovery depends on them.
func groupMACs(groups []netip.Addr) (macs []hal.MAC, isComplete bool) {
	for _, linkLocal := range []bool{true, false} {
		for _, group := range groups {
			mac, ok := netif.GroupMAC(group)
			if !ok || group.IsLinkLocalMulticast() != linkLocal || slices.Contains(macs, mac) {
				continue
			}
			if len(macs) == maxGroups {
				return macs, false
			}
			macs = append(macs, mac)
		}
	}
	return macs, true
}
