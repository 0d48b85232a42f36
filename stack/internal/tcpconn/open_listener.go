package tcpconn

import "time"

// A Listener is the state LISTEN (RFC 9293, section 3.10.7.2) with its accept queue. C is the owner's type for a connection.
// The owner passes it each segment that belongs to no [Opening] and no [Conn]:
//
//	var o Opening
//	switch l.Receive(&o, &id, &s, offer, now) {
//	case Pending: // keep o, and call l.Forget when its handshake ends in any way
//	case Opened:  // s has a valid SYN cookie: make a connection of o.Agreed, and call l.Push
//	}
//	for o.Next(&out, now) {
//		send(&out)
//	}
type Listener[C any] struct {
	// Backlog is how many handshakes the listener keeps, up to 4096. It answers further SYNs by cookies. One connection more than
	// Backlog may wait to be accepted, as on Linux. Backlog may be changed at any time.
	Backlog int
	// Secret is the key of initial sequence numbers. The keys of cookies are derived from CookieSecret. Overloaded listeners with
	// the same CookieSecret and the same clock accept each other's cookies.
	Secret, CookieSecret *Secret

	halfOpen int
	queue    []C
	keys     [2]cookieKey // for even and odd periods
}

// maxHalfOpen bounds the memory and the retransmissions that a flood of SYNs causes at a listener with a long backlog.
const maxHalfOpen = 4096

// IsFull reports whether the accept queue has no room.
func (l *Listener[C]) IsFull() bool { return len(l.queue) > l.Backlog }

// HasRoom reports whether the listener would keep another handshake, and not send a cookie.
func (l *Listener[C]) HasRoom() bool { return l.halfOpen < min(l.Backlog, maxHalfOpen) }

// IsCrowded reports whether handshakes take more than half of their room. As on Linux, four
// handshakes are never a crowd.
func (l *Listener[C]) IsCrowded() bool { return l.halfOpen > max(min(l.Backlog, maxHalfOpen)/2, 4) }

// Push adds a connection to the accept queue.
func (l *Listener[C]) Push(c C) { l.queue = append(l.queue, c) }

// Accept removes the oldest connection from the accept queue. It returns the zero C if there is none.
func (l *Listener[C]) Accept() (c C) {
	if len(l.queue) == 0 {
		return c
	}
	if c, l.queue[0] = l.queue[0], c; len(l.queue) == 1 {
		l.queue = l.queue[:0] // keeps the memory
	} else {
		l.queue = l.queue[1:]
	}
	return c
}

// Forget records the end of a handshake for which Receive has returned Pending.
func (l *Listener[C]) Forget() { l.halfOpen-- }

// RequestsConnection reports whether a segment is a SYN that a listener answers.
func (s *Segment) RequestsConnection() bool { return s.Flags&(SYN|ACK|RST|FIN) == SYN }

// Receive processes a segment, and sets o. It returns Pending, Opened, Stateless or Overflow.
func (l *Listener[C]) Receive(o *Opening, id *ID, s *Segment, offer Offer, now int64) Verdict {
	*o = Opening{}
	period := now / int64(cookiePeriod)
	switch kind := s.Flags & (SYN | ACK | RST); {
	case s.RequestsConnection():
		if l.IsFull() {
			return Overflow
		}
		o.Answer(id, s, offer, l.Secret, now)
		if l.HasRoom() {
			l.halfOpen++
			return Pending
		}
		l.putCookie(o, id, period, now)
	case kind == ACK && (l.key(period) != nil || l.key(period-1) != nil):
		// While the queue is full, a client's first bytes are dropped. Its next ones have no valid cookie, and deserve no reset.
		if l.IsFull() {
			return Overflow
		}
		if syn, ok := l.readCookie(id, s, period); ok {
			o.Answer(id, &syn, offer, l.Secret, now)
			o.iss, o.due = s.Ack-1, 0
			return Opened
		}
		fallthrough
	case kind&^SYN == ACK:
		o.due, o.wrongAck = RST, s.Ack
	}
	return Stateless
}

// Supersedes reports whether a segment for one of the listener's handshakes has a valid cookie instead. That happens if a SYN got a
// cookie, and its duplicate found room in the backlog. The owner then ends o, and passes the segment to Receive.
func (l *Listener[C]) Supersedes(o *Opening, id *ID, s *Segment, now int64) (ok bool) {
	if s.Flags&(SYN|ACK|RST) == ACK && s.Ack != o.iss+1 {
		_, ok = l.readCookie(id, s, now/int64(cookiePeriod))
	}
	return ok
}

// A SYN cookie is an initial sequence number from which the listener can restore the handshake, so it keeps no state (RFC 4987,
// section 3.6). The lowest three bits select the peer's MSS. The other 29 are a hash of the addresses, of those bits, and of the
// peer's sequence number, so no cookie fits a segment that begins at another byte.
//
// The window scale, SACK and ECN are in the lowest bits of the SYN-ACK's timestamp, which the peer echoes. A peer without
// timestamps gets none of them, as on Linux.

// cookiePeriod is how long cookies are made with one key. They are accepted during the next period too. A key exists only for a
// period in which a cookie was sent, so a listener that is not overloaded accepts no guessed cookie.
const cookiePeriod = 64 * time.Second

type cookieKey struct {
	Secret
	period int64
	isSet  bool
}

// cookieMSS has the MSS of the usual paths: the defaults of IPv4 and IPv6, tunnels, WireGuard, Ethernet, and jumbo frames. A
// cookie rounds the peer's MSS down, but not below 536, as on Linux.
var cookieMSS = [8]uint16{536, 1220, 1300, 1360, 1380, 1440, 1460, 8940}

// The bits of a cookie's timestamp.
const (
	cookieScale = 0x0f // all of them set: the peer has no window scale
	cookieSACK  = 0x10
	cookieECN   = 0x20
	cookieBits  = 0x3f
)

// key returns the key of a period, or nil if no cookie was sent in it.
func (l *Listener[C]) key(period int64) *Secret {
	if k := &l.keys[period&1]; k.isSet && k.period == period {
		return &k.Secret
	}
	return nil
}

func cookie(key *Secret, id *ID, irs, mssIndex uint32) uint32 {
	return uint32(key.hash(id, uint64(mssIndex)<<32|uint64(irs)))<<3 | mssIndex
}

// putCookie changes the SYN-ACK that is due in o to one with a cookie.
func (l *Listener[C]) putCookie(o *Opening, id *ID, period, now int64) {
	if k := &l.keys[period&1]; l.key(period) == nil {
		*k = cookieKey{Secret: l.CookieSecret.derive(period), period: period, isSet: true}
	}
	i := uint32(len(cookieMSS) - 1)
	for i > 0 && int(cookieMSS[i]) > o.peerMSS() {
		i--
	}
	if o.iss = cookie(l.key(period), id, o.irs, i); !o.timestamps {
		o.own, o.ecn = SynOptions{MSS: o.own.MSS}, false
		return
	}
	bits := uint32(cookieScale)
	if o.peer.HasScale {
		bits = uint32(o.peer.Scale)
	}
	if o.peer.SACK {
		bits |= cookieSACK
	}
	if o.ecn {
		bits |= cookieECN
	}
	o.clockZero -= (o.timestamp(now) - bits) & cookieBits // never forwards, or PAWS would drop the connection's first segments
}

// readCookie returns the SYN that a segment with a valid cookie follows.
func (l *Listener[C]) readCookie(id *ID, s *Segment, period int64) (syn Segment, ok bool) {
	iss, i := s.Ack-1, (s.Ack-1)%uint32(len(cookieMSS))
	for _, key := range [...]*Secret{l.key(period), l.key(period - 1)} {
		ok = ok || key != nil && iss == cookie(key, id, s.Seq-1, i)
	}
	syn = Segment{Seq: s.Seq - 1, HasTimestamps: s.HasTimestamps, TSVal: s.TSVal, Syn: SynOptions{MSS: cookieMSS[i]}}
	if s.HasTimestamps {
		syn.Syn.SACK = s.TSEcr&cookieSACK != 0
		if s.TSEcr&cookieECN != 0 {
			syn.Flags = ECE | CWR
		}
		if scale := uint8(s.TSEcr & cookieScale); scale != cookieScale {
			syn.Syn.HasScale, syn.Syn.Scale = true, scale
		}
	}
	return syn, ok
}
