package stack

import (
	"net/netip"
	"sync"

	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A level is how short of memory the connections with one peer are. Zero: the peer holds at most half of its bound.
type level = tcpconn.Pressure

const (
	aboveHalf  = tcpconn.Scarce    // the peer is above half of its bound
	aboveLimit = tcpconn.Exhausted // the peer is above its bound
	hostIsFull = tcpconn.Critical  // all peers together are above Limits.Memory
)

// An account is the memory of one core's connections with one peer, in bytes.
type account struct {
	held     int
	reported int // held, as the ledger has it
	others   int // what the peer held on the other cores at that report
	conns    int
	level    level
	peer     netip.Addr
}

// A share is the part of an account that one connection holds.
type share struct {
	account *account
	held    int
}

// accounts has the running sums of one core's memory, so the host never has to visit its connections to check a limit. It is
// used under the lock of the turn only.
//
// The limits are for all cores together. A core reports to their common ledger only when a sum has changed by a step, so
// most packets take no lock. The levels follow from the answer.
type accounts struct {
	total, reported usage
	step            int // in bytes
	budget

	ledger *ledger
	byPeer map[netip.Addr]*account
}

// usage is how many bytes connections hold, and how many accounts hold any.
type usage struct{ bytes, holders int }

// A budget is what the limits allow at present.
type budget struct {
	crowded bool // the host holds more than 3/4 of Limits.Memory, and its peers get equal shares of that
	full    bool // it holds more than Limits.Memory
	perPeer int  // the bound of each peer, in bytes
	room    int  // so many more bytes reach no bound, but it is at least a 16th of the smaller limit
}

// A ledger adds up the reports of all cores. It is safe for concurrent use.
type ledger struct {
	mu              sync.Mutex // a leaf
	memory, perPeer int        // Limits.Memory and Limits.MemoryPerPeer
	held            map[netip.Addr]int
	total           usage
	crowded         bool
}

// maxStep is the largest step of a core's reports, in bytes.
const maxStep = 1 << 20

func newAccounts(l Limits, cores int) accounts {
	shared := &ledger{memory: l.Memory, perPeer: l.MemoryPerPeer, held: map[netip.Addr]int{}}
	return accounts{
		step: min(min(l.Memory, l.MemoryPerPeer)/64/max(cores, 1), maxStep), budget: shared.budget(),
		ledger: shared, byPeer: map[netip.Addr]*account{},
	}
}

// open returns the empty share of a new connection.
func (as *accounts) open(peer netip.Addr) share {
	a := as.byPeer[peer]
	if a == nil {
		a = &account{peer: peer}
		as.byPeer[peer] = a
		as.report(a) // the peer may hold memory on other cores
	}
	a.conns++
	return share{account: a}
}

// close follows the end of a connection. From then on its share may only shrink, as the program reads the last bytes.
func (as *accounts) close(s *share) {
	s.account.conns--
	as.removeIfUnused(s.account)
}

func (as *accounts) removeIfUnused(a *account) {
	if a.conns > 0 || a.held > 0 {
		return
	}
	if delete(as.byPeer, a.peer); a.reported != 0 {
		as.report(a)
	}
}

// set records that a connection holds so many bytes now.
func (as *accounts) set(s *share, held int) {
	if held != s.held {
		as.change(s, held)
	}
}

func (as *accounts) change(s *share, held int) {
	a, more := s.account, held-s.held
	if a.held == 0 {
		as.total.holders++
	}
	s.held, a.held, as.total.bytes = held, a.held+more, as.total.bytes+more
	if a.held == 0 {
		as.total.holders--
		as.removeIfUnused(a)
	}
	if own, all := a.held-a.reported, as.total.bytes-as.reported.bytes; max(own, -own, all, -all) > as.step {
		as.report(a)
	}
}

// report brings the ledger up to date with an account and the core's total, and then the account's level with the ledger.
func (as *accounts) report(a *account) {
	l := as.ledger
	l.mu.Lock()
	held := l.held[a.peer] + a.held - a.reported
	if held > 0 {
		l.held[a.peer] = held
	} else {
		delete(l.held, a.peer)
	}
	l.total.bytes += as.total.bytes - as.reported.bytes
	l.total.holders += as.total.holders - as.reported.holders
	l.crowded = exceeds(l.total.bytes, l.memory-l.memory/4, l.crowded)
	as.budget = l.budget()
	l.mu.Unlock()
	a.reported, a.others, as.reported = a.held, held-a.held, as.total
	a.level = as.levelOf(a)
}

// budget is called with l.mu held.
func (l *ledger) budget() budget {
	least := min(l.memory, l.perPeer)
	b := budget{crowded: l.crowded, full: l.total.bytes > l.memory, perPeer: l.perPeer, room: max(least/2-l.total.bytes, least/16)}
	if b.crowded {
		b.perPeer = min(b.perPeer, (l.memory-l.memory/4)/max(l.total.holders, 1))
	}
	return b
}

func (b *budget) levelOf(a *account) level {
	switch held := a.held + a.others; {
	case b.full:
		return hostIsFull
	case exceeds(held, b.perPeer, a.level >= aboveLimit):
		return aboveLimit
	case exceeds(held, b.perPeer/2, a.level > 0):
		return aboveHalf
	}
	return 0
}

// follow returns the level for a connection of an account, which has had the given one so far.
func (as *accounts) follow(a *account, had level) level {
	if a.level != had || as.crowded && as.levelOf(a) != had { // other peers may have changed the budget
		as.report(a)
	}
	return a.level
}

// exceeds reports whether n is above a limit. If it was before, it counts as above until it is at most 3/4 of the limit.
func exceeds(n, limit int, before bool) bool {
	if before {
		limit -= limit / 4
	}
	return n > limit
}
