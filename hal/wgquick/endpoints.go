package wgquick

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	wg "golang.zx2c4.com/wireguard/device"
)

// maxEndpoints is how many addresses of a name are used.
const maxEndpoints = 8

// endpoints has the addresses of the peers whose Endpoint is a name. The zero value has none. It is safe for concurrent use.
type endpoints struct {
	mu     sync.Mutex
	byPeer map[*peer]*endpointList
	byAddr map[netip.AddrPort]*endpointList
}

type endpointList struct {
	addrs     []netip.AddrPort
	initiated time.Time // when the last handshake initiation was sent to one of them
}

// set replaces the addresses of a peer.
func (e *endpoints) set(p *peer, addrs []netip.AddrPort) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byPeer == nil {
		e.byPeer, e.byAddr = map[*peer]*endpointList{}, map[netip.AddrPort]*endpointList{}
	}
	list := e.byPeer[p]
	if list == nil {
		list = new(endpointList)
		e.byPeer[p] = list
	}
	for _, a := range list.addrs {
		delete(e.byAddr, a)
	}
	list.addrs = addrs
	for _, a := range addrs {
		e.byAddr[a] = list
	}
}

// alternatives returns the other addresses to which a handshake initiation for current should go. Only the first
// initiation and retransmissions have any. A regular rekeying stays with its address, because the others may be different
// servers, which do not have the state of the host's connections.
func (e *endpoints) alternatives(current netip.AddrPort, now time.Time) []netip.AddrPort {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := e.byAddr[current]
	if list == nil {
		return nil
	}
	last := list.initiated
	if list.initiated = now; !last.IsZero() && now.Sub(last) > 2*wg.RekeyTimeout {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(list.addrs), func(a netip.AddrPort) bool { return a == current })
}
