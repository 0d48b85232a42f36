package netwatch

import (
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Real bonds need the lab's kernels, so internal/tests/kernels tests them.
func TestFailover(t *testing.T) {
	const ours, other = 7, 8
	for _, c := range []struct {
		name         string
		index, event uint32
		want         int
	}{
		{"a bond", ours, unix.IFLA_EVENT_BONDING_FAILOVER, 1},
		{"a bridge on a bond", ours, unix.IFLA_EVENT_IGMP_RESEND, 1},
		{"a migration", ours, unix.IFLA_EVENT_NOTIFY_PEERS, 1},
		{"a change of offloads", ours, unix.IFLA_EVENT_FEATURES, 0},
		{"another bond", other, unix.IFLA_EVENT_BONDING_FAILOVER, 0},
	} {
		header := make(message, unix.SizeofIfInfomsg)
		native.PutUint32(header[4:], c.index)
		notification := syscall.NetlinkMessage{
			Header: syscall.NlMsghdr{Type: unix.RTM_NEWLINK},
			Data:   header.withUint32(unix.IFLA_EVENT, c.event),
		}
		var f Failover
		f.Notice(notification, ours)
		if events := f.TakeEvents(); len(events) != c.want {
			t.Errorf("%s: the events are %q, want %d", c.name, events, c.want)
		}
		if events := f.TakeEvents(); events != nil {
			t.Errorf("%s: the events %q are reported again", c.name, events)
		}
	}
}
