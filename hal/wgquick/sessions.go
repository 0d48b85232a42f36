package wgquick

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	wg "golang.zx2c4.com/wireguard/device"
)

// maxWaiting is how many packets may wait for the handshake of a peer. The limit of wireguard-go is 16,384, a gigabyte.
const maxWaiting = 512

// A session tells whether wireguard-go sends the packets for a peer, or keeps them until a handshake. Those that it keeps
// must not count in the window: an absent peer would fill that, and delay all others.
type session struct {
	name    string // of the peer, in statistics and logs; it is no key
	peer    *wg.Peer
	began   atomic.Pointer[time.Time] // nil: never
	waiting int                       // packets since the session has ended, or since the last flush
}

// sessions has the session of each peer. It does not change after the tunnel is up.
type sessions struct {
	byPeer map[*wg.Peer]*session // also by the stand-ins of routes
	routes wg.AllowedIPs         // a copy of wireguard-go's table. A wg.Peer can be in one table only, so it has stand-ins
}

// init enters the peers that the tunnel has. A peer's name is its first prefix of AllowedIPs, or else its line.
func (all *sessions) init(tunnel *wg.Device, peers []*peer) {
	all.byPeer = map[*wg.Peer]*session{}
	taken := map[string]bool{}
	for _, p := range peers {
		if p.name = fmt.Sprint("line ", p.line); len(p.allowed) > 0 && !taken[p.allowed[0].String()] {
			p.name = p.allowed[0].String()
		}
		s, standIn := &session{name: p.name, peer: tunnel.LookupPeer(p.publicKey)}, new(wg.Peer)
		if s.peer == nil {
			continue // it has the host's own key
		}
		taken[p.name], all.byPeer[s.peer], all.byPeer[standIn] = true, s, s
		for _, to := range p.allowed {
			all.routes.Insert(to, standIn)
		}
	}
}

// of returns the session for an IP packet of the host, or nil if no peer has its destination.
func (all *sessions) of(packet []byte) *session {
	switch {
	case iphdr.IsV4(packet):
		return all.byPeer[all.routes.Lookup(packet[16:20])]
	case iphdr.IsV6(packet):
		return all.byPeer[all.routes.Lookup(packet[24:40])]
	}
	return nil
}

// observe looks for a handshake in a message of wireguard-go, which reports one in no other way. If the words change,
// packets still flow, but without the window.
func (all *sessions) observe(format string, args []any) {
	if strings.HasPrefix(format, "%v - Received handshake") {
		if p, ok := args[0].(*wg.Peer); ok {
			all.byPeer[p].began.Store(new(time.Now()))
		}
	}
}

// sends reports whether wireguard-go will send the next packet at once. If too many wait already, it drops those. Only
// [device.admit] calls it.
func (s *session) sends(now time.Time) bool {
	if began := s.began.Load(); began != nil && now.Sub(*began) < wg.RejectAfterTime {
		s.waiting = 0
		return true
	}
	if s.waiting++; s.waiting > maxWaiting {
		s.peer.FlushStagedPackets()
		s.waiting = 1
	}
	return false
}
