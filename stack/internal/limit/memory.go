// Package limit counts what the peers of a host hold: connections, and the memory of their buffers. Both TCPs use it to enforce
// stack.Limits without visiting any connection.
//
//	accounts := limit.NewLedger(1<<30, 256<<20, cores).NewAccounts() // one for each core
//	share := accounts.Open(peer)
//	accounts.Set(&share, held)                                       // after each change
//	level = accounts.Level(&share, level)                            // before the buffers grow
//
// Above half of a peer's bound, its connections advertise small windows. Above the bound their buffers are small: writes wait,
// and received bytes beyond the buffer are dropped, as by Linux, so the peer retransmits them. If the host refused new
// connections instead, one client could lock out all others behind the same address.
package limit

import (
	"net/netip"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// An account is the memory of one core's connections with one peer, in bytes.
type account struct {
	held     int
	reported int // held, as the ledger has it
	others   int // what the peer held on the other cores at that report
	conns    int
	level    tcpconn.Pressure
	peer     netip.Addr
}

// A Share is the part of an account that one connection holds.
type Share struct {
	account *account
	held    int
}

// Accounts has the running sums of one core's memory, so the host never has to visit its connections to check a limit. It is
// used under the lock of the turn only.
//
// The limits are for all cores together. A core reports to their common ledger only when a sum has changed by a step, so
// most packets take no lock. The levels follow from the answer.
type Accounts struct {
	total, reported usage
	step            int // in bytes
	budget

	ledger *Ledger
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

// A Ledger adds up the reports of all cores. It is safe for concurrent use.
type Ledger struct {
	mu              sync.Mutex // a leaf
	memory, perPeer int        // Limits.Memory and Limits.MemoryPerPeer
	cores           int
	step            int // of the reports of each core
	held            map[netip.Addr]int
	total           usage
	crowded         bool
}

// maxStep is the largest step of a core's reports, in bytes.
const maxStep = 1 << 20

// ReviewInterval is how often connections with small buffers should call Report, to learn that memory is free again.
const ReviewInterval = time.Second

// NewLedger returns the ledger of a host with so many cores. All connections together may hold memory bytes, and those
// with one peer may hold perPeer bytes.
func NewLedger(memory, perPeer, cores int) *Ledger {
	return &Ledger{memory: memory, perPeer: perPeer, cores: cores, step: min(min(memory, perPeer)/64/cores, maxStep), held: map[netip.Addr]int{}}
}

// NewAccounts returns the accounts of one core. It is called before any core reports.
func (l *Ledger) NewAccounts() *Accounts {
	return &Accounts{step: l.step, budget: l.budget(), ledger: l, byPeer: map[netip.Addr]*account{}}
}

// Total returns how many bytes the connections of the core hold.
func (as *Accounts) Total() int { return as.total.bytes }

// Room returns how many more bytes all cores together can take before a level may change.
func (as *Accounts) Room() int { return as.room }

// Open returns the empty share of a new connection.
func (as *Accounts) Open(peer netip.Addr) Share {
	peer = PeerOf(peer)
	a := as.byPeer[peer]
	if a == nil {
		a = &account{peer: peer}
		as.byPeer[peer] = a
		as.report(a) // the peer may hold memory on other cores
	}
	a.conns++
	return Share{account: a}
}

// Close follows the end of a connection. From then on its share may only shrink, as the program reads the last bytes.
func (as *Accounts) Close(s *Share) {
	s.account.conns--
	as.removeIfUnused(s.account)
}

func (as *Accounts) removeIfUnused(a *account) {
	if a.conns > 0 || a.held > 0 {
		return
	}
	if delete(as.byPeer, a.peer); a.reported != 0 {
		as.report(a)
	}
}

// Set records that a connection holds so many bytes now.
func (as *Accounts) Set(s *Share, held int) {
	if held != s.held {
		as.change(s, held)
	}
}

func (as *Accounts) change(s *Share, held int) {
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
func (as *Accounts) report(a *account) {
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
func (l *Ledger) budget() budget {
	least := min(l.memory, l.perPeer)
	b := budget{crowded: l.crowded, full: l.total.bytes > l.memory, perPeer: l.perPeer, room: max(least/2-l.total.bytes, least/16)}
	if b.crowded {
		peers := max(len(l.held), l.total.holders/l.cores, 1) // held lacks the small peers, and holders counts a peer on each core
		b.perPeer = min(b.perPeer, (l.memory-l.memory/4)/peers)
	}
	return b
}

func (b *budget) levelOf(a *account) tcpconn.Pressure {
	switch held := a.held + a.others; {
	case b.full:
		return tcpconn.Critical
	case exceeds(held, b.perPeer, a.level >= tcpconn.Exhausted):
		return tcpconn.Exhausted
	case exceeds(held, b.perPeer/2, a.level > 0):
		return tcpconn.Scarce
	}
	return 0
}

// MayDiffer reports whether Level may return another level than had. It is cheap enough for every segment.
func (as *Accounts) MayDiffer(s *Share, had tcpconn.Pressure) bool {
	return s.account.level != had || as.crowded
}

// Level returns how short of memory a connection is, which has had the given level so far. The level is 0 while its peer
// holds at most half of its bound, and then Scarce. It is Exhausted above the bound, and Critical if the host is above its limit.
func (as *Accounts) Level(s *Share, had tcpconn.Pressure) tcpconn.Pressure {
	a := s.account
	if a.level != had || as.crowded && as.levelOf(a) != had { // other peers may have changed the budget
		as.report(a)
	}
	return a.level
}

// Report exchanges the sums with the other cores, which may have freed memory.
func (as *Accounts) Report(s *Share) { as.report(s.account) }

// exceeds reports whether n is above a limit. If it was before, it counts as above until it is at most 3/4 of the limit.
func exceeds(n, limit int, before bool) bool {
	if before {
		limit -= limit / 4
	}
	return n > limit
}
