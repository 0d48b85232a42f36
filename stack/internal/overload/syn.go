package overload

import "time"

const (
	// A turn answers so many SYNs of each interface.
	idleSYNs  = 32
	busySYNs  = 4 // while other work waits; these connections then send about a quarter of a burst
	floodSYNs = 2 // while many wait, and few of the answered SYNs have become connections

	// A turn answers at least one SYN for each synInterval of the program's time, up to mostSYNs.
	synInterval = int64(20 * time.Microsecond)
	mostSYNs    = 2048

	// While many wait, a pause earns only crowdSYNs, or a fifth of its share if that is more. After
	// a garbage collection the full share would overflow the ring, and stall the open connections.
	crowdSYNs = 128
)

// The limits of the SYNs that wait at one interface.
const (
	// MaxPortSYNs is how many SYNs of one port can wait. It is the size of the largest ring, so the
	// queue holds any burst that a device holds.
	MaxPortSYNs = 1 << 15

	// A port may queue portWeight times as many SYNs as there is room left. However many SYNs the
	// busy ports get, they leave room for the others (Choudhury and Hahne, 1998).
	portWeight = 8
	maxSYNs    = MaxPortSYNs + MaxPortSYNs/portWeight

	// While more than manySYNs wait, a SYN expires after maxSYNAge. Its client is about to
	// retransmit it.
	manySYNs  = 4096
	maxSYNAge = int64(750 * time.Millisecond)
)

// synShare holds what the quota of SYNs depends on.
type synShare struct {
	// unconfirmed counts the answered SYNs that have not become connections. One connection cancels
	// four of them, so that real clients behind a lossy link do not look forged.
	unconfirmed int

	// These measure how long SYNs have waited for the program. They leave out the time of the
	// turns. Otherwise the answers on a slow device would earn ever more answers.
	areLeft  bool  // the last turn has left SYNs
	isPaused bool  // that turn has ended
	pausedAt int64 // when it has ended
	earned   int   // the SYNs that the last pause has earned
	carry    int64 // the rest of that pause, which counts towards the next SYN
}

func (s *synShare) begin(now int64) {
	s.earned = 0
	if s.isPaused {
		waited := s.carry + now - s.pausedAt
		s.earned = int(min(waited/synInterval, mostSYNs))
		s.carry = waited % synInterval
		s.isPaused = false
	}
}

func (s *synShare) end(t *Turn) {
	s.areLeft = t.LeftSYNs
	s.unconfirmed = min(max(s.unconfirmed+t.SYNs-4*t.Opened, 0), 2*manySYNs)
}

// AwaitsPause reports whether the core must call Pause at the end of its turn. That saves the other
// turns a reading of the clock.
func (p *Policy) AwaitsPause() bool { return p.syns.areLeft && !p.syns.isPaused }

// Pause records that a turn has left SYNs, and has sent all its packets.
func (p *Policy) Pause(now int64) {
	p.syns.isPaused = true
	p.syns.pausedAt = now
}

// SYNQuota returns how many SYNs of an interface the turn answers. leftFrames is true if frames
// wait in the interface's device, and total is how many of its SYNs wait.
func (p *Policy) SYNQuota(leftFrames bool, total int) int {
	earned := p.syns.earned
	if total > manySYNs {
		earned = max(min(earned, crowdSYNs), earned/5)
	}
	switch {
	case total > manySYNs && p.syns.unconfirmed > manySYNs:
		return max(floodSYNs, earned)
	case leftFrames || p.readsWait:
		return max(busySYNs, earned)
	}
	return max(idleSYNs, earned)
}

// HasRoomForSYN reports whether another SYN may wait. ofPort is how many SYNs of its port wait, and
// total includes the other ports.
func HasRoomForSYN(ofPort, total int) bool { return ofPort < portWeight*(maxSYNs-total) }

// HasExpired reports whether the core drops a waiting SYN that has arrived at the given time. total
// is how many SYNs wait.
func (p *Policy) HasExpired(arrival int64, total int) bool {
	return total > manySYNs && p.now-arrival > maxSYNAge
}
