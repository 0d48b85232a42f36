package netwatch

import (
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// The kernel avoids a dead IPv6 router, and a dead ECMP hop under fib_multipath_use_neigh. But it
// probes only the neighbors to which it sends packets itself, and it does not see the host's
// packets. So if the host uses a gateway whose entry is missing, stale or failed, the kernel is
// made to send the gateway a packet of the protocol "no next header".

// gateways holds the state of the gateways that the kernel's answers have named.
type gateways struct {
	states map[netip.Addr]gatewayState

	// Raw sockets for these packets, or -1 if the kernel lacks the family. Opening them takes
	// CAP_NET_RAW, as opening a device does.
	fd4, fd6 int
}

type gatewayState struct {
	checked time.Duration // a time of routes.now
	failed  bool
}

const (
	gatewayCheckInterval = time.Second
	maxGateways          = 4096 // when the limit is reached, all states are dropped
)

// newGateways opens its sockets in the namespace of the calling thread.
func newGateways() gateways {
	open := func(family int) int {
		fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_NONE)
		if err != nil {
			return -1
		}
		return fd
	}
	return gateways{states: map[netip.Addr]gatewayState{}, fd4: open(unix.AF_INET), fd6: open(unix.AF_INET6)}
}

func (g *gateways) close() {
	for _, fd := range []int{g.fd4, g.fd6} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}

// provoke makes the kernel check a gateway on an interface. If that fails, the host still logs a
// gateway that does not respond to the host's own requests.
func (g *gateways) provoke(gateway netip.Addr, index int) {
	if gateway.Is4() {
		control := unix.PktInfo4(&unix.Inet4Pktinfo{Ifindex: int32(index)})
		_ = unix.Sendmsg(g.fd4, nil, control, &unix.SockaddrInet4{Addr: gateway.As4()}, unix.MSG_DONTROUTE)
		return
	}
	control := unix.PktInfo6(&unix.Inet6Pktinfo{Ifindex: uint32(index)})
	_ = unix.Sendmsg(g.fd6, nil, control, &unix.SockaddrInet6{Addr: gateway.As16(), ZoneId: uint32(index)}, 0)
}

// hasFailed reports whether the kernel has found a gateway dead, and keeps the kernel's knowledge
// current. The caller holds r.mu.
func (r *routes) hasFailed(gateway netip.Addr) bool {
	g, now := &r.gateways, r.now()
	known, ok := g.states[gateway]
	if ok && now-known.checked < gatewayCheckInterval {
		return known.failed
	}
	state := r.neighborState(gateway)
	if state == unix.NUD_NONE || state == unix.NUD_STALE || state == unix.NUD_FAILED {
		g.provoke(gateway, r.index)
	}
	if len(g.states) >= maxGateways {
		clear(g.states)
	}
	failed := isFailure(state, known.failed)
	g.states[gateway] = gatewayState{checked: now, failed: failed}
	return failed
}

// isFailure reports whether a gateway counts as dead in a state. A dead gateway stays so while the
// kernel tries to resolve it again.
func isFailure(state uint16, hadFailed bool) bool {
	return state == unix.NUD_FAILED || hadFailed && state == unix.NUD_INCOMPLETE
}

// neighborState returns the state of a neighbor's entry, such as NUD_STALE, or else NUD_NONE.
func (r *routes) neighborState(addr netip.Addr) uint16 {
	header := [unix.SizeofNdMsg]byte{0: familyOf(addr)}
	native.PutUint32(header[4:], uint32(r.index))
	m := r.conn.begin(unix.RTM_GETNEIGH, header[:])
	response, err := r.conn.get(m.withAddr(unix.NDA_DST, addr), unix.SizeofNdMsg)
	if err != nil {
		return unix.NUD_NONE
	}
	n, _ := parseNeighbor(response)
	return n.state
}

// neighborChanged makes the answers stale if one of their gateways has died or returned.
func (r *routes) neighborChanged(n kernelNeighbor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known, ok := r.gateways.states[n.Addr]
	if ok && known.failed != isFailure(n.state, known.failed) {
		known.failed = !known.failed
		r.gateways.states[n.Addr] = known
		r.invalidate()
	}
}
