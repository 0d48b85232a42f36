package netconf

import (
	"net/netip"
	"time"
)

const (
	// replyTime is how long after a received packet the packets to its sender count as replies.
	replyTime = 5 * time.Second
	// sendersPerMap is the size of each map of recentSenders.
	sendersPerMap = 4096
)

// recentSenders records when unresolved neighbors have last sent a packet, because a program
// replies in a later turn. It holds at least the latest sendersPerMap senders, and at most twice as
// many. Times are in nanoseconds of the host's clock. The zero value is empty.
type recentSenders struct {
	newer, older map[netip.Addr]int64
}

func (s *recentSenders) add(a netip.Addr, now int64) {
	if s.newer == nil || len(s.newer) == sendersPerMap {
		s.older = s.newer
		s.newer = map[netip.Addr]int64{}
	}
	s.newer[a] = now
}

// has reports whether an address was added within replyTime.
func (s *recentSenders) has(a netip.Addr, now int64) bool {
	added, ok := s.newer[a]
	if !ok {
		added, ok = s.older[a]
	}
	return ok && time.Duration(now-added) < replyTime
}
