package netwatch

import (
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// A Failover records that an interface may have moved to another port of the switch while its link
// stayed up, as after a bond's failover or a virtual machine's migration. The kernel then announces
// only its own addresses. The zero value is ready, and is safe for concurrent use.
type Failover struct {
	pending atomic.Bool
}

// Notice checks whether a notification reports a failover of the interface with the given index.
func (f *Failover) Notice(m syscall.NetlinkMessage, index int) {
	if m.Header.Type != unix.RTM_NEWLINK || len(m.Data) < unix.SizeofIfInfomsg {
		return
	}
	const atIndex = 4 // This is the offset of ifinfomsg.ifi_index.
	if int(uint32Of(m.Data[atIndex:])) != index {
		return
	}
	for kind, value := range attributes(m.Data[unix.SizeofIfInfomsg:]) {
		if kind == unix.IFLA_EVENT && isFailover(uint32Of(value)) {
			f.pending.Store(true)
		}
	}
}

// isFailover reports whether a value of IFLA_EVENT is a sign of a failover. A VLAN or macvlan
// interface on a bond repeats all three events, but a bridge repeats only the request for IGMP.
func isFailover(event uint32) bool {
	return event == unix.IFLA_EVENT_BONDING_FAILOVER ||
		event == unix.IFLA_EVENT_NOTIFY_PEERS ||
		event == unix.IFLA_EVENT_IGMP_RESEND
}

// TakeEvents returns a line for the host's log if there was a failover since the last call.
func (f *Failover) TakeEvents() []string {
	if !f.pending.Swap(false) {
		return nil
	}
	return []string{"the kernel reports a failover or a migration of the interface"}
}
