package overload

import (
	"math/bits"
	"time"
)

const (
	// The kinds together get one part in shareParts of the time. If dropping a storm takes all of
	// that, they still get one part in minShareParts, so that the other kinds do not starve.
	shareParts    = 5
	minShareParts = 20

	// A kind is shed once it has used maxDebt more than its part, and until it has repaid minRun.
	// Its packets therefore pass in runs, which are long enough for the fragments of a datagram.
	maxDebt = int64(4 * time.Millisecond)
	minRun  = int64(500 * time.Microsecond)

	// A neighbor cannot connect without an answer, and thousands may ask or reply at once. So even
	// a core without spare time has a reserve for burstKinds. It regains one part in reserveParts of
	// the time while these kinds have no debt, so a storm gets the reserve only at its onset.
	burstKinds   = 1<<NeighborRequest | 1<<NeighborReply | 1<<FromNeighbor
	maxReserve   = int64(20 * time.Millisecond)
	reserveParts = 32

	// dropCost is about what it takes to receive, classify and drop a packet. Measuring it would
	// add half as much again.
	dropCost = int64(250 * time.Nanosecond)

	// maxSaved is how much spare time a core saves. It is enough to answer the largest ring. Each
	// request that waits in a backlog forfeits delayCost, so that the onset of a storm delays only a
	// few hundred requests.
	maxSaved  = int64(200 * time.Millisecond)
	delayCost = int64(500 * time.Microsecond)

	// A core does not see the goroutines that work on its requests. So each request claims
	// requestTime, which is not spare, up to maxClaim into the future.
	requestTime = int64(50 * time.Microsecond)
	maxClaim    = int64(10 * time.Millisecond)

	// If a packet, or the interval between two turns of a storm, takes longer than maxStep, the
	// thread was probably paused. The rest is no cost and no spare time, and in a backlog it is not
	// shared either.
	maxStep = int64(500 * time.Microsecond)
)

// A Share limits the time that one core spends on slow packets. All times are in ns of a monotonic
// clock. The zero value describes a core that has long been idle. A Share is not safe for
// concurrent use.
type Share struct {
	spare   spareTime
	budgets [Kinds]budget
	inDebt  uint32 // a bit for each kind that has a debt
	excess  int64  // what the drops of this turn have cost beyond the bounds of the debts

	usedReserve int64 // up to maxReserve

	now      int64  // the argument of the last Begin
	requests uint64 // likewise
}

// A budget is the account of one kind.
type budget struct {
	debt     int64 // how much more than its part the kind has used
	meanCost int64 // of its recent packets
	isShed   bool
}

// spareTime is a token bucket of the time that no request has needed.
type spareTime struct {
	spent       int64 // the bucket is empty at maxSaved
	claimed     int64 // how much of the coming time belongs to requests
	isBehind    bool  // the last turn has left packets or reads
	hasRequests bool  // requests have arrived since the core has last caught up
}

// Begin begins a turn that receives. requests counts all packets that have ever reached a socket of
// the core.
func (s *Share) Begin(now int64, requests uint64) {
	elapsed := now - s.now
	if s.spare.isBehind {
		elapsed = min(elapsed, maxStep)
	}
	maxGain := elapsed
	if s.inDebt != 0 {
		maxGain = maxStep
		s.repay(max(elapsed/shareParts-s.excess, elapsed/minShareParts))
		s.excess = 0
	}
	if s.inDebt&burstKinds == 0 {
		s.usedReserve = max(s.usedReserve-elapsed/reserveParts, 0)
	}
	s.spare.advance(elapsed, int64(requests-s.requests), maxGain)
	s.now = now
	s.requests = requests
}

// Slept records when the core last began to sleep. Call it before Begin, with the same requests.
// A sleep counts as an empty turn. Otherwise a core that wakes only for requests would never have
// spare time.
func (s *Share) Slept(at int64, requests uint64) {
	if at > s.now {
		s.Begin(at, requests)
	}
}

// FallBehind records that the current turn leaves work for the next turn, so that the time between
// them is not spare.
func (s *Share) FallBehind() { s.spare.isBehind = true }

// advance accounts for the time since the beginning of the last turn, and for that turn's requests.
func (t *spareTime) advance(elapsed, requests, maxGain int64) {
	t.claimed = min(t.claimed+requests*requestTime, maxClaim)
	used := min(t.claimed, elapsed)
	t.claimed -= used
	t.hasRequests = t.hasRequests || requests > 0
	switch {
	case t.isBehind:
		t.isBehind = false
		t.spent = min(t.spent+requests*delayCost, maxSaved)
	case t.hasRequests: // the program has worked on them, however long that took
		t.hasRequests = false
	default:
		t.spent = max(t.spent-min(elapsed-used, maxGain), 0)
	}
}

// repay divides an amount of time equally among the kinds that have a debt. What one kind does not
// need goes to the others.
func (s *Share) repay(amount int64) {
	for s.inDebt != 0 && amount >= int64(Kinds) {
		part := amount / int64(bits.OnesCount32(s.inDebt))
		for left := s.inDebt; left != 0; left &= left - 1 {
			k := Kind(bits.TrailingZeros32(left))
			amount -= min(part, s.budgets[k].debt)
			s.addDebt(k, -part)
		}
	}
}

func (s *Share) addDebt(k Kind, change int64) {
	b := &s.budgets[k]
	b.debt = min(max(b.debt+change, 0), maxDebt+minRun)
	b.isShed = b.debt >= maxDebt || (b.isShed && b.debt > maxDebt-minRun)
	if b.debt > 0 {
		s.inDebt |= 1 << k
	} else {
		s.inDebt &^= 1 << k
	}
}

// Sheds reports whether the core drops a slow packet, and then charges the drop. Otherwise call
// Charge or Refund after processing the packet.
func (s *Share) Sheds(k Kind) bool {
	b := &s.budgets[k]
	if !b.isShed || s.spare.spent < maxSaved {
		return false
	}
	if b.debt+dropCost <= maxDebt+minRun {
		b.debt += dropCost
	} else { // the debt is bounded, so that shedding ends with the storm
		s.excess += dropCost
	}
	return true
}

// Charge records how long a slow packet has taken.
func (s *Share) Charge(k Kind, cost int64) {
	cost = min(cost, maxStep)
	b := &s.budgets[k]
	b.meanCost += (cost - b.meanCost) / 16
	covered := min(cost, maxSaved-s.spare.spent)
	s.spare.spent += covered
	cost -= covered
	if burstKinds&(1<<k) != 0 && b.debt >= maxDebt/2 { // a smaller debt is no burst
		covered = min(cost, maxReserve-s.usedReserve)
		s.usedReserve += covered
		cost -= covered
	}
	s.addDebt(k, cost)
}

// Refund records that so many charged packets have reached a socket after all, as the fragments of
// a complete datagram do.
func (s *Share) Refund(k Kind, packets int) { s.addDebt(k, -int64(packets)*s.budgets[k].meanCost) }
