package wgquick

import (
	"cmp"
	"net/netip"
	"sync/atomic"
	"time"

	wg "golang.zx2c4.com/wireguard/device"
)

const (
	minMTU  = 68   // RFC 791
	minMTU6 = 1280 // RFC 8200

	// maxMTU fills a UDP datagram over IPv4, or a buffer of wireguard-go. That has 2 KB on Windows.
	maxMTU = min(65535-20-8-wg.MessageTransportSize, wg.MaxContentSize)

	// maxChosenMTU is the largest MTU that Propose takes, unless the file has a larger one.
	maxChosenMTU = 1500

	// overhead is what the tunnel adds to a packet, in bytes: the headers of IPv6, UDP and WireGuard.
	overhead = 40 + 8 + wg.MessageTransportSize

	// refusalLifetime is how long a refused batch limits the packets of all peers. The host remembers the limit much longer, but
	// only for the destinations to which it was sending.
	refusalLifetime = time.Second
)

// A pathMTU finds the length of the longest packet that fits through the tunnel without fragmentation. It is safe for
// concurrent use.
type pathMTU struct {
	routes  routeTable
	refusal atomic.Pointer[refusal] // the last one; nil: there has been none
}

// A refusal is a batch of datagrams that was too long for its path.
type refusal struct {
	at    time.Time
	limit int // for the packets inside of the tunnel; 0: unknown
}

// initial returns the MTU of a tunnel whose file has none. As in wg-quick, it follows from the narrowest route to an
// endpoint, or else from the default route. The result is from least to 1420.
func (p *pathMTU) initial(endpoints []netip.Addr, least int) int {
	narrowest := 0
	for _, to := range endpoints {
		if mtu := p.routes.mtuTo(to); mtu != 0 {
			narrowest = min(mtu, cmp.Or(narrowest, mtu))
		}
	}
	if narrowest == 0 {
		narrowest = cmp.Or(p.routes.defaultMTU(), wg.DefaultMTU+overhead)
	}
	return max(least, min(narrowest-overhead, wg.DefaultMTU))
}

// noteRefusal records that the kernel has refused a batch for an endpoint. The kernel has learned the path MTU from a router
// by then, or the machine has moved to another network.
func (p *pathMTU) noteRefusal(to netip.Addr, now time.Time) {
	if last := p.refusal.Load(); last != nil && now.Sub(last.at) < refusalLifetime {
		return
	}
	r := &refusal{at: now}
	if mtu := p.routes.mtuTo(to); mtu != 0 {
		r.limit = max(minMTU6, (mtu-overhead)&^(wg.PaddingMultiple-1)) // wireguard-go pads shorter packets than its MTU
	}
	p.refusal.Store(r)
}

// limit returns the length to which the host should reduce its packets, or 0 if no batch was refused recently.
func (p *pathMTU) limit(now time.Time) int {
	if r := p.refusal.Load(); r != nil && now.Sub(r.at) < refusalLifetime {
		return r.limit
	}
	return 0
}
