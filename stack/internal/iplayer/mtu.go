package iplayer

import (
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// pathMTUs holds the path MTUs that routers have reported, by destination (RFC 1191, RFC 8201). gVisor stores path MTUs
// for TCP connections only, so longer datagrams and ICMP messages would always be lost
// (docs/upstream.md, "Datagrams ignore the path MTU").
//
// The first datagram that exceeds a path MTU is lost, as on Linux. Later datagrams are fragmented, or fail with EMSGSIZE
// under api.DontFragment. A datagram that also exceeds the interface's MTU is fragmented twice. A router's message about
// a datagram counts only if a socket is bound to the quoted port.
type pathMTUs struct {
	nonEmpty atomic.Bool // entries is not empty; lets most hosts skip the lock
	mu       sync.Mutex  // no other lock is taken while it is held
	entries  map[tcpip.Address]pathMTU
}

type pathMTU struct {
	mtu   uint32
	until tcpip.MonotonicTime
}

const (
	// pathMTUTimeout is how long a path MTU is used before longer packets are tried again (RFC
	// 1191, section 6.3).
	pathMTUTimeout = 10 * time.Minute
	// minPathMTU is the smallest path MTU, in bytes, that is used for datagrams over IPv4, as on Linux (min_pmtu). It
	// keeps a forged message from causing tiny fragments.
	minPathMTU = 552
	// maxPathMTUs limits the number of entries. When the limit is reached, all entries are dropped.
	maxPathMTUs = 4096
)

// record stores the MTU of the path to an address.
func (p *pathMTUs) record(to tcpip.Address, mtu uint32, now tcpip.MonotonicTime) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old, ok := p.entries[to]; ok && old.mtu < mtu && now.Before(old.until) {
		return // the message is about an older packet
	}
	if p.entries == nil || len(p.entries) >= maxPathMTUs {
		p.entries = map[tcpip.Address]pathMTU{}
	}
	p.entries[to] = pathMTU{mtu: max(mtu, minPathMTU), until: now.Add(pathMTUTimeout)}
	p.nonEmpty.Store(true)
}

// lookup returns the MTU of the path to an address, or 0 if no router has reported one.
func (p *pathMTUs) lookup(to tcpip.Address, now tcpip.MonotonicTime) uint32 {
	if !p.nonEmpty.Load() {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	known, ok := p.entries[to]
	if !ok || now.Before(known.until) {
		return known.mtu
	}
	delete(p.entries, to)
	p.nonEmpty.Store(len(p.entries) > 0)
	return 0
}

// PathMTU returns the MTU of the path to an address, in bytes of an IP packet, or 0 if no router has reported one. st
// provides the clock. Any goroutine may call PathMTU.
func (d *Wrapper) PathMTU(st *stack.Stack, to tcpip.Address) int {
	return int(d.paths.lookup(to, st.Clock().NowMonotonic()))
}

// fillMTU writes the MTU of the next link into a "packet too big" that gVisor is about to send, because gVisor leaves it
// at 0 (docs/upstream.md, "Router reports an MTU of 0"). pkt is an ICMPv6 message without an IP header.
func fillMTU(st *stack.Stack, pkt *stack.PacketBuffer) {
	icmp := header.ICMPv6(pkt.TransportHeader().Slice())
	if len(icmp) < header.ICMPv6PacketTooBigMinimumSize || icmp.Type() != header.ICMPv6PacketTooBig || icmp.MTU() != 0 {
		return
	}
	quoted := pkt.Data().AsRange().Capped(header.IPv6MinimumSize).ToSlice()
	if len(quoted) < header.IPv6MinimumSize {
		return
	}
	r, err := st.FindRoute(0, tcpip.Address{}, header.IPv6(quoted).DestinationAddress(), header.IPv6ProtocolNumber, false)
	if err != nil {
		return
	}
	defer r.Release()
	icmp.SetMTU(r.MTU() + header.IPv6MinimumSize)
	icmp.SetChecksum(^checksum.Checksum(icmp[4:8], ^icmp.Checksum()))
}
