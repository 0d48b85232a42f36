package gate

import (
	"iter"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// maxMembers is the number of processes that can hold one port.
const maxMembers = 64

// A board is the memory that the members of a group share. It has no pointers, and every length in it is
// checked, so its contents cannot corrupt a process.
type board struct {
	key [4]uint64 // of the hash; random and constant

	version atomic.Uint64 // changes with each role and each wish

	// synVersion changes before the port's program begins to steer SYNs differently.
	synVersion atomic.Uint64
	synRules   wish // what the program does with SYNs; the group's lock guards it

	// These sets have a bit for each seat. See type role.
	members, owners, listeners, takers, coverers atomic.Uint64

	seats [maxMembers]seat
}

// A role is what a member does with a port.
type role struct {
	owns    bool // it listens on the port, or still has connections; otherwise it is a guest
	listens bool
	takes   bool // it listens, and its host answers SYNs
	covers  bool // it listens on another port that has all the addresses of this one
}

// A seat is the part of a board that one member writes.
type seat struct {
	wish wish // the group's lock guards it

	// disowned has the hashes of the latest segments for which the member has no connection.
	disowned [4096]atomic.Uint64
}

// A wish is the steering that a member would choose if it were alone, without its old connections.
type wish struct {
	wholePort uint32 // 0 or 1

	addrs, formerAddrs, clients, forwardedPorts, forwardedAcks list
}

// A list is a slice without a pointer.
type list struct {
	count  uint32
	values [maxAddrs]uint32
}

func listOf(values []uint32) (l list) {
	l.count = uint32(copy(l.values[:], values))
	return l
}

// addTo adds the values to a sorted set, which keeps at most limit of them.
func (l *list) addTo(set []uint32, limit int) []uint32 {
	set = append(set, l.values[:min(l.count, maxAddrs)]...)
	slices.Sort(set)
	set = slices.Compact(set)
	return set[:min(len(set), limit)]
}

func wishFor(s steering) (w wish) {
	if s.wholePort {
		w.wholePort = 1
	}
	w.addrs = listOf(s.addrs)
	w.formerAddrs = listOf(s.formerAddrs)
	w.clients = listOf(s.clients)
	w.forwardedPorts = listOf(s.forwardedPorts)
	w.forwardedAcks = listOf(s.forwardedAcks)
	return w
}

// post records the role and the wish of a seat. The group's lock is held.
func (b *board) post(seat int, r role, w wish) {
	bit := uint64(1) << seat
	isChanged := b.seats[seat].wish != w
	b.seats[seat].wish = w
	sets := []*atomic.Uint64{&b.owners, &b.listeners, &b.takers, &b.coverers}
	for i, isIn := range []bool{r.owns, r.listens, r.takes, r.covers} {
		if isIn {
			isChanged = sets[i].Or(bit)&bit == 0 || isChanged
		} else {
			isChanged = sets[i].And(^bit)&bit != 0 || isChanged
		}
	}
	if isChanged {
		b.version.Add(1)
	}
}

// vacate frees some seats.
func (b *board) vacate(seats uint64) {
	for _, set := range []*atomic.Uint64{&b.takers, &b.listeners, &b.coverers, &b.owners, &b.members} {
		set.And(^seats)
	}
	b.version.Add(1)
}

// seatsIn yields the seats of a set.
func seatsIn(set uint64) iter.Seq[int] {
	return func(yield func(int) bool) {
		for rest := set; rest != 0 && yield(bits.TrailingZeros64(rest)); {
			rest &= rest - 1
		}
	}
}

// steering merges the wishes: the kernel serves each client that some member wants it to serve. All members
// get the same result, so any of them may attach the program. The group's lock is held.
func (b *board) steering() steering {
	s := steering{wholePort: b.listeners.Load() != 0 && b.takers.Load() == 0}
	for seat := range seatsIn(b.members.Load()) {
		w := &b.seats[seat].wish
		s.wholePort = s.wholePort || w.wholePort != 0
		s.addrs = w.addrs.addTo(s.addrs, maxAddrs)
		s.formerAddrs = w.formerAddrs.addTo(s.formerAddrs, maxFormerAddrs)
		s.clients = w.clients.addTo(s.clients, maxClients+1)
		s.forwardedPorts = w.forwardedPorts.addTo(s.forwardedPorts, maxForwarded)
		s.forwardedAcks = w.forwardedAcks.addTo(s.forwardedAcks, maxForwarded)
	}
	s.formerAddrs = slices.DeleteFunc(s.formerAddrs, func(addr uint32) bool { return slices.Contains(s.addrs, addr) })
	s.wholePort = s.wholePort || len(s.clients) > maxClients
	return s
}

// announce records the steering that a member is about to attach, and returns synVersion. The group's lock is held.
func (b *board) announce(s steering) uint64 {
	if rules := wishFor(steering{addrs: s.addrs, clients: s.clients, wholePort: s.wholePort}); rules != b.synRules {
		b.synRules = rules
		b.synVersion.Add(1)
	}
	return b.synVersion.Load()
}

// hash is a keyed hash that has the same value in all members. It mixes its input as wyhash does.
func (b *board) hash(c sharedaddr.Conn, number uint32) uint64 {
	mix := func(x, y uint64) uint64 {
		high, low := bits.Mul64(x^b.key[0], y^b.key[1])
		return high ^ low
	}
	sum := mix(uint64(c.Local.Port())<<48|uint64(c.Peer.Port())<<32|uint64(number), b.key[2])
	for _, addr := range [][16]byte{c.Local.Addr().As16(), c.Peer.Addr().As16()} {
		sum = mix(big.Uint64(addr[:8]), big.Uint64(addr[8:])^sum)
	}
	return mix(sum, b.key[3])
}

// answers reports whether a connection is in a seat's share. All members receive each SYN. While the set of
// takers changes, two of them may answer one, and the client ignores the second. Or none does, and the client
// repeats its SYN.
func (b *board) answers(seat int, c sharedaddr.Conn) bool {
	takers := b.takers.Load()
	if takers == 0 {
		return false
	}
	for range b.hash(c, 0) % uint64(bits.OnesCount64(takers)) {
		takers &= takers - 1
	}
	return bits.TrailingZeros64(takers) == seat
}

// disown records that a seat has no use for a segment, and reports whether all members have done so. number is
// the sequence number of a SYN, or the acknowledgement number of any other segment.
func (b *board) disown(seat int, c sharedaddr.Conn, number uint32) (byAll bool) {
	at := b.hash(c, 0) % uint64(len(b.seats[seat].disowned))
	segment := b.hash(c, number)
	b.seats[seat].disowned[at].Store(segment)
	for other := range seatsIn(b.members.Load()) {
		if b.seats[other].disowned[at].Load() != segment {
			return false
		}
	}
	return true
}

// forgetDisowned withdraws what a seat has disowned.
func (b *board) forgetDisowned(seat int) {
	for i := range b.seats[seat].disowned {
		b.seats[seat].disowned[i].Store(0)
	}
}
