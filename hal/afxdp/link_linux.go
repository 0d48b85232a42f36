package afxdp

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netwatch"
)

// linkState is the state of the interface, updated from the kernel's netlink messages. The
// AF_XDP sockets do not report it: when the interface is deleted they are unbound, and a
// sleeper would never wake.
type linkState struct {
	gone  atomic.Bool           // the device has failed for good; without a cause the interface is deleted or moved
	cause atomic.Pointer[error] // set before gone
	down  atomic.Bool           // set down, or without carrier: the kernel drops sent packets
	mtu   atomic.Int64          // 0: unknown
	mac   atomic.Uint64         // as returned by macNumber

	allMulticast atomic.Bool // the kernel receives every multicast group; Linux reports that since 6.1

	index        int
	subscription *netwatch.Subscription
	failover     netwatch.Failover

	// Only the goroutine that receives the messages uses these fields.
	known   bool   // a message about the interface has arrived
	program uint32 // the ID of the XDP program in the first message, which is ours
}

// open subscribes to messages about interfaces and reads the present state. It has to be called
// in the namespace of the interface.
func (l *linkState) open(index int) (err error) {
	l.index = index
	if l.subscription, err = netwatch.Subscribe(unix.RTNLGRP_LINK); err != nil {
		return fmt.Errorf("netlink: %w", err)
	}
	l.subscription.SubscribeToMemberships()
	err = l.requestState()
	for err == nil && !l.known && !l.gone.Load() {
		var messages []syscall.NetlinkMessage
		if messages, err = l.subscription.Receive(); err == netwatch.ErrStale {
			err = l.requestState()
		}
		for _, m := range messages {
			l.handleMessage(m)
		}
	}
	if err != nil {
		l.close()
		return fmt.Errorf("netlink: state of the interface: %w", err)
	}
	return nil
}

// requestEvery is how often watch requests the state. The kernel sends no message when an XDP
// program is detached, and a request may fail if the kernel has no memory.
const requestEvery = time.Second

func (l *linkState) requestState() error {
	r := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_REQUEST)
	m := nl.NewIfInfomsg(unix.AF_UNSPEC)
	m.Index = int32(l.index)
	r.AddData(m)
	return l.subscription.Request(r.Serialize(), requestEvery)
}

// watch receives messages until close, and calls changed after each change. It calls checkGroups
// whenever the kernel may have joined or left a multicast group, and at least every requestEvery.
func (l *linkState) watch(changed, checkGroups func()) {
	notified := func(m syscall.NetlinkMessage) {
		l.failover.Notice(m, l.index)
		if l.handleMessage(m) {
			changed()
		}
		if l.isAboutInterface(m) {
			checkGroups()
		}
	}
	stale := func() { _ = l.requestState() } // a failed request is repeated after requestEvery
	l.subscription.Start(notified, stale)
}

// isAboutInterface reports whether a message describes the interface or one of its memberships. Both kinds
// of message have the interface's index in the same place.
func (l *linkState) isAboutInterface(m syscall.NetlinkMessage) bool {
	return m.Header.Type >= unix.RTM_BASE && len(m.Data) >= 8 && int(binary.NativeEndian.Uint32(m.Data[4:])) == l.index
}

// close ends watch and waits for it.
func (l *linkState) close() { l.subscription.Close() }

// handleMessage updates the state and reports whether it has changed.
func (l *linkState) handleMessage(m syscall.NetlinkMessage) (updated bool) {
	switch {
	case m.Header.Type == unix.NLMSG_ERROR && len(m.Data) >= 4:
		// The answer to requestState if there is no interface.
		if errno := int32(binary.NativeEndian.Uint32(m.Data)); errno == -int32(unix.ENODEV) {
			return !l.gone.Swap(true)
		}
		return false
	case m.Header.Type != unix.RTM_NEWLINK && m.Header.Type != unix.RTM_DELLINK, len(m.Data) < unix.SizeofIfInfomsg:
		return false
	}
	info := nl.DeserializeIfInfomsg(m.Data)
	if int(info.Index) != l.index || info.Family != unix.AF_UNSPEC { // from a bridge: the interface has left it, and still exists
		return false
	}
	if m.Header.Type == unix.RTM_DELLINK {
		return !l.gone.Swap(true)
	}
	const up = unix.IFF_UP | unix.IFF_LOWER_UP
	down := info.Flags&up != up
	updated = !l.known
	updated = l.handleAttributes(m.Data[unix.SizeofIfInfomsg:]) || updated
	l.known = true
	return l.down.Swap(down) != down || updated
}

// handleAttributes updates the MTU, the MAC address and allMulticast, and checks the XDP program.
func (l *linkState) handleAttributes(data []byte) (updated bool) {
	attrs, err := nl.ParseRouteAttr(data)
	if err != nil {
		return false
	}
	for _, a := range attrs {
		switch {
		case a.Attr.Type == unix.IFLA_MTU && len(a.Value) == 4:
			mtu := int64(binary.NativeEndian.Uint32(a.Value))
			updated = l.mtu.Swap(mtu) != mtu || updated
		case a.Attr.Type == unix.IFLA_ADDRESS && len(a.Value) == len(hal.MAC{}):
			mac := macNumber(hal.MAC(a.Value))
			updated = l.mac.Swap(mac) != mac || updated
		case a.Attr.Type == unix.IFLA_ALLMULTI && len(a.Value) == 4:
			l.allMulticast.Store(binary.NativeEndian.Uint32(a.Value) > 0)
		case a.Attr.Type == unix.IFLA_XDP && !l.known:
			l.program = programID(a.Value)
		case a.Attr.Type == unix.IFLA_XDP && programID(a.Value) != l.program:
			updated = l.fail(errDetached) || updated
		}
	}
	return updated
}

// programID returns the ID of the native or generic XDP program in IFLA_XDP; 0: there is none.
func programID(data []byte) uint32 {
	attrs, _ := nl.ParseRouteAttr(data) // after an error there are none
	for _, a := range attrs {
		if t := a.Attr.Type; (t == unix.IFLA_XDP_DRV_PROG_ID || t == unix.IFLA_XDP_SKB_PROG_ID) && len(a.Value) == 4 {
			return binary.NativeEndian.Uint32(a.Value)
		}
	}
	return 0
}

// The causes for which a device fails while its interface exists.
var (
	errAddressLost = fmt.Errorf("has changed its MAC address and cannot receive for a second one: open the device again: %w", unix.EADDRNOTAVAIL)
	errDetached    = fmt.Errorf("has lost its filter (another tool has detached or replaced the XDP program): open the device again: %w", unix.ENODEV)
)

// fail makes the device fail for good. It reports whether the device has worked until now.
func (l *linkState) fail(cause error) bool {
	return !l.gone.Load() && l.cause.CompareAndSwap(nil, &cause) && !l.gone.Swap(true)
}

func macNumber(m hal.MAC) uint64 {
	var b [8]byte
	copy(b[2:], m[:])
	return binary.BigEndian.Uint64(b[:])
}
