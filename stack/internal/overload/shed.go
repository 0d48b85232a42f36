package overload

import "time"

// A Kind tells which reply a packet can get.
type Kind uint8

// The kinds of packets. All but Wanted have a budget of their own, so that a flood of one kind does
// not stop the replies to another kind.
const (
	Wanted      Kind = iota // a socket, a handshake or the host's configuration may need the packet
	ClosedPort              // a SYN that gets a reset
	Stray                   // another TCP segment for no connection, which may get a reset
	Unreachable             // a datagram for a closed port or an unknown protocol, which gets an ICMP error
	Ping                    // an echo request
	Ignored                 // a packet that gets no reply, such as a packet for another host's address
	Kinds                   // the number of kinds
)

// After a burst of replyBurst packets of one kind, a busy core processes one in each replyInterval.
const (
	replyBurst    = 1024
	replyInterval = int64(time.Millisecond)
)

// A budget is a token bucket.
type budget struct {
	fullAt int64 // when the bucket is full again
}

// take takes a token, and returns false if there is none.
func (b *budget) take(now int64) bool {
	if b.fullAt-now > (replyBurst-1)*replyInterval {
		return false
	}
	b.fullAt = max(b.fullAt, now) + replyInterval
	return true
}

// Sheds reports whether the core drops a packet. Otherwise an unwanted packet counts towards the
// budget of its kind, so call Sheds only once for each packet.
func (p *Policy) Sheds(k Kind) bool {
	return k != Wanted && p.IsBusy() && !p.budgets[k].take(p.now)
}
