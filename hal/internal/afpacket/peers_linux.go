package afpacket

import (
	"fmt"
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxPeerSockets limits the sockets that a queue opens for single peers, and thus the kernel's memory
// for the queue's packets.
const maxPeerSockets = 64

var errTooManyPeers = fmt.Errorf("more than %d peers have packets there", maxPeerSockets)

// A peerSocket sends the packets for one destination address, so that the kernel's charge for them
// blocks no other destination.
type peerSocket struct {
	fd           int
	peer         netip.Addr
	fullSince    time.Time // zero: the socket is not full
	isSlow       bool      // it has stayed full for StallTime, so packets without room are dropped
	hasDatagrams bool      // it has sent UDP datagrams
}

// peerSockets are the sockets that a queue has opened for single peers. A peer keeps its socket until
// the socket is empty, or has proved to be fast. The sockets stay open until the queue is closed,
// because closing a packet socket blocks for milliseconds.
type peerSockets struct {
	all     []*peerSocket
	byPeer  map[netip.Addr]*peerSocket // the sockets that are in use
	last    int                        // the index of the socket that was assigned last
	checked time.Time                  // when releaseEmpty has last checked the sockets
}

// assign gives a peer an empty socket. bound is any packet socket on the interface.
func (p *peerSockets) assign(peer netip.Addr, bound int) (*peerSocket, error) {
	s, err := p.findEmpty(bound)
	if err != nil {
		return nil, err
	}
	p.release(s)
	*s = peerSocket{fd: s.fd, peer: peer}
	if p.byPeer == nil {
		p.byPeer = make(map[netip.Addr]*peerSocket)
	}
	p.byPeer[peer] = s
	return s, nil
}

// findEmpty returns a socket without packets, and opens one if need be. It starts with the socket of
// the previous peer, because most peers are fast.
func (p *peerSockets) findEmpty(bound int) (*peerSocket, error) {
	for range p.all {
		if s := p.all[p.last]; chargedBytes(s.fd) == 0 {
			return s, nil
		}
		p.last = (p.last + 1) % len(p.all)
	}
	if len(p.all) == maxPeerSockets {
		return nil, errTooManyPeers
	}
	fd, err := OpenSenderBeside(bound)
	if err != nil {
		return nil, err
	}
	p.last = len(p.all)
	p.all = append(p.all, &peerSocket{fd: fd})
	return p.all[p.last], nil
}

// release takes a socket away from its peer.
func (p *peerSockets) release(s *peerSocket) {
	if p.byPeer[s.peer] == s {
		delete(p.byPeer, s.peer)
	}
}

// releaseEmpty releases the sockets without packets. It checks them at most once in StallTime.
func (p *peerSockets) releaseEmpty() {
	if time.Since(p.checked) < StallTime {
		return
	}
	p.checked = time.Now()
	maps.DeleteFunc(p.byPeer, func(_ netip.Addr, s *peerSocket) bool { return chargedBytes(s.fd) == 0 })
}

// isDraining reports whether a full socket must not be used, because it is not yet known whether
// its peer is slow. If the socket drains in time, only the NIC was busy, and the socket is released.
func (p *peerSockets) isDraining(s *peerSocket) bool {
	switch {
	case s.isSlow || s.fullSince.IsZero():
	case time.Since(s.fullSince) >= StallTime:
		s.isSlow = true
	case isWritable(s.fd):
		p.release(s)
	default:
		return true
	}
	return false
}

// datagramCharge returns the kernel's charge for the sockets that have sent datagrams, in bytes.
func (p *peerSockets) datagramCharge() (bytes int) {
	for _, s := range p.byPeer {
		if s.hasDatagrams {
			bytes += chargedBytes(s.fd)
		}
	}
	return bytes
}

// close closes the sockets concurrently, so that they wait for the same grace period of the kernel.
func (p *peerSockets) close() {
	var closing sync.WaitGroup
	for _, s := range p.all {
		closing.Go(func() { unix.Close(s.fd) })
	}
	closing.Wait()
	*p = peerSockets{}
}
