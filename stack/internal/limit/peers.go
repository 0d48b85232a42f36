package limit

import (
	"net/netip"
	"sync"
	"sync/atomic"
)

// nat64Prefix is the prefix under which a NAT64 translator represents IPv4 addresses to an
// IPv6 server (RFC 6052, section 2.1).
var nat64Prefix = netip.MustParsePrefix("64:ff9b::/96")

// PeerOf returns the address by which a peer is counted. One machine can use every IPv6
// address of its link's /64, and changes them regularly (RFC 8981), so all of them are
// one peer. The /64 of a NAT64 translator has all of IPv4, so there each address is a peer.
func PeerOf(a netip.Addr) netip.Addr {
	if a = a.Unmap(); a.Is6() && !nat64Prefix.Contains(a) {
		p, _ := a.Prefix(64) // fails for more than 128 bits only
		return p.Addr()
	}
	return a
}

// Peers counts the connections of each peer. Its methods take a result of PeerOf. It is safe for concurrent use, and the zero
// value is empty.
type Peers struct {
	// Requests is how many of the connections are intercepted requests, which no TCP counts yet.
	Requests atomic.Int64

	mu    sync.Mutex
	conns map[netip.Addr]int // by PeerOf
	total int
}

// Add counts a new connection.
func (p *Peers) Add(a netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.add(a)
}

// TryAdd is Add, unless the peer has perPeer connections already, or all peers together have total.
// It reports whether it has counted the connection.
func (p *Peers) TryAdd(a netip.Addr, perPeer, total int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total >= total || p.conns[a] >= perPeer {
		return false
	}
	p.add(a)
	return true
}

func (p *Peers) add(a netip.Addr) {
	if p.conns == nil {
		p.conns = map[netip.Addr]int{}
	}
	p.conns[a]++
	p.total++
}

// Remove undoes Add.
func (p *Peers) Remove(a netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.conns[a]--; p.conns[a] <= 0 {
		delete(p.conns, a)
	}
}

// Count returns how many connections a peer has, and all peers together.
func (p *Peers) Count(a netip.Addr) (own, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[a], p.total
}
