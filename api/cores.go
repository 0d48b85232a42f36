package api

import (
	"sync"

	"github.com/ringtail-net/ringtail/internal/adjacent"
	"github.com/ringtail-net/ringtail/internal/direct"
)

// A host with several cores takes every op at each of its LibOSes, so nothing here is needed for a right result. It keeps
// the cores apart: each connection of the net API uses the lock and the waiters of a LibOS of its core.

// PerCore returns a new LibOS for each core of the host, so that a server can run one event loop
// per core. The LibOSes share no locks, and each creates its sockets on its own core. Every loop
// listens on the same port, and receives the connections that arrive at its core:
//
//	for _, lib := range host.LibOS().PerCore() {
//		go serve(lib)
//	}
//
// For UDP, each socket needs [ReuseAddr]. A connected socket receives its peer's datagrams
// whichever core they arrive at. A multicast or broadcast datagram that a socket sends reaches the
// sockets of the same core, but not those of other cores.
//
// On a transport without cores, PerCore returns one LibOS. In other respects, each result behaves
// like the result of [LibOS.NewLibOS].
func (l *LibOS) PerCore() []*LibOS {
	if libs := l.newPerCore(); libs != nil {
		return libs
	}
	return []*LibOS{l.NewLibOS()}
}

func (l *LibOS) newPerCore() (libs []*LibOS) {
	cores := direct.Of(l.transport).Cores
	if len(cores) < 2 {
		return nil
	}
	for _, t := range cores {
		core := l.newOther(t.(Transport))
		core.calls, core.adjacent = new(sync.Pool), adjacent.Count
		core.newSockets.On, core.newConns.On = true, true
		libs = append(libs, core.register())
	}
	return libs
}

// dialing returns the LibOS that makes the socket of a dial: for streams that of one core after the other.
func (l *LibOS) dialing(n Network) *LibOS {
	if l.cores == nil || !n.Stream() {
		return l
	}
	return l.cores[l.dials.Add(1)%uint32(len(l.cores))]
}

// addAccepted returns the socket of a connection that the net API has accepted, in the LibOS of its core.
func (l *LibOS) addAccepted(h Socket, n Network) *socket {
	if s, ok := h.(direct.Stream); ok && l.cores != nil {
		l = l.cores[s.Core()]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addSocket(l.transport, h, n)
}

// nearCore is the core whose turns the waiters of the queue API run. The background pollers run those of the others. It is
// the first one, unless the last pops were all on another. If it changed with each pop, the poller of the core that was
// left would stand by, and packets would wait for it.
type nearCore struct {
	lib   *LibOS // of that core, or the LibOS itself
	last  int    // the core of the last pop
	inRow int    // how many pops in a row were there
}

// popsToFollow is after how many pops in a row their core becomes the near one.
const popsToFollow = 64

// followPop records a pop, and reports whether it is on the near core. l.mu is held.
func (l *LibOS) followPop(s *socket) bool {
	n := &l.near
	if core := s.stream.Core(); core != n.last {
		*n = nearCore{lib: l, last: core}
	} else if n.inRow < popsToFollow {
		n.inRow++
	} else {
		n.lib = l.cores[core]
	}
	return n.last == 0 || n.lib != l
}
