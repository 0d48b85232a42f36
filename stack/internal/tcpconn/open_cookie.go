package tcpconn

import (
	"sync/atomic"
	"time"
)

// A SYN cookie is an initial sequence number from which the listener can reconstruct the handshake,
// so that it need not keep any state (RFC 4987, section 3.6). The lowest three bits select the
// peer's MSS. The other 29 bits are a hash of the addresses, of those three bits, and of the peer's
// sequence number. A cookie is therefore valid only for a segment that begins at the peer's first
// byte.
//
// The window scale, SACK and ECN are encoded in the lowest bits of the SYN-ACK's timestamp, which
// the peer echoes. As on Linux, a peer without timestamps gets none of these options.

// cookiePeriod is how long one key is used for new cookies. The cookies remain valid during the
// next period.
const cookiePeriod = 64 * time.Second

// cookieMSS lists the MSS values that a cookie can encode: the defaults of IPv4 and IPv6, and the
// values for tunnels, WireGuard, Ethernet and jumbo frames. A cookie rounds the peer's MSS down,
// but not below 536, as on Linux.
var cookieMSS = [8]uint16{536, 1220, 1300, 1360, 1380, 1440, 1460, 8940}

// The bits of the timestamp that accompanies a cookie.
const (
	cookieScale = 0x0f // all ones if the peer sent no window scale
	cookieSACK  = 0x10
	cookieECN   = 0x20
	cookieBits  = 0x3f
)

func cookie(key *Secret, id *ID, irs, mssIndex uint32) uint32 {
	return uint32(key.hash(id, uint64(mssIndex)<<32|uint64(irs)))<<3 | mssIndex
}

// mssIndexOf returns the index into cookieMSS of the cookie that s acknowledges.
func mssIndexOf(s *Segment) uint32 { return (s.Ack - 1) % uint32(len(cookieMSS)) }

// acksCookie reports whether s acknowledges a cookie that was made with key.
func acksCookie(key *Secret, id *ID, s *Segment) bool {
	return s.Ack-1 == cookie(key, id, s.Seq-1, mssIndexOf(s))
}

// Cookies holds the keys of the SYN cookies of a host's listeners. The cores share it, because a
// client's ACK may arrive in another queue than its SYN. It is safe for concurrent use.
type Cookies struct {
	// Secret is what the keys are derived from. It must not change after the first cookie.
	Secret Secret

	keys [2]atomic.Pointer[cookieKey] // for even and odd periods
}

// A cookieKey is valid only for the ports that have sent a cookie with it, so a listener that is not
// overloaded accepts no guessed cookies.
type cookieKey struct {
	Secret
	period int64
	ports  [1 << 16 / 64]atomic.Uint64 // a bit for each port
}

func (k *cookieKey) hasPort(port uint16) bool { return k.ports[port/64].Load()>>(port%64)&1 != 0 }

// isValid reports whether a port accepts the cookies of k, which may be nil.
func (k *cookieKey) isValid(port uint16, now int64) bool {
	return k != nil && k.period >= now/int64(cookiePeriod)-1 && k.hasPort(port)
}

// keyFor returns the key for a new cookie of a port.
func (c *Cookies) keyFor(port uint16, now int64) *Secret {
	period := now / int64(cookiePeriod)
	slot := &c.keys[period&1]
	k := slot.Load()
	if k == nil || k.period < period {
		slot.CompareAndSwap(k, &cookieKey{Secret: c.Secret.derive(period), period: period})
		k = slot.Load() // another core may have been faster
	}
	if !k.hasPort(port) { // a load is cheaper than a store
		k.ports[port/64].Or(1 << (port % 64))
	}
	return &k.Secret
}

// WereSent reports whether a port has sent cookies that are still valid.
func (c *Cookies) WereSent(port uint16, now int64) bool {
	return c.keys[0].Load().isValid(port, now) || c.keys[1].Load().isValid(port, now)
}

// IsValid reports whether s acknowledges a cookie that a listener on a port has sent, and that has
// not expired.
func (c *Cookies) IsValid(port uint16, id *ID, s *Segment, now int64) bool {
	if s.Flags&(SYN|ACK|RST) != ACK {
		return false
	}
	for i := range c.keys {
		if k := c.keys[i].Load(); k.isValid(port, now) && acksCookie(&k.Secret, id, s) {
			return true
		}
	}
	return false
}

// putCookie turns the SYN-ACK that is due in o into a SYN-ACK with a cookie.
func (l *Listener[C]) putCookie(o *HalfOpen, id *ID, now int64) {
	i := uint32(len(cookieMSS) - 1)
	for i > 0 && int(cookieMSS[i]) > o.peerMSS() {
		i--
	}
	o.iss = cookie(l.Cookies.keyFor(l.Port, now), id, o.irs, i)
	if !o.timestamps {
		o.own = SynOptions{MSS: o.own.MSS}
		o.ecn = false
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
	// Move the clock backwards, and never forwards, until its low bits match. Otherwise PAWS would
	// drop the connection's first segments.
	o.clockZero -= (o.timestamp(now) - bits) & cookieBits
}

// synOfCookie reconstructs the peer's SYN from the valid cookie that s acknowledges.
func synOfCookie(s *Segment) Segment {
	syn := Segment{
		Seq:           s.Seq - 1,
		HasTimestamps: s.HasTimestamps,
		TSVal:         s.TSVal,
		Syn:           SynOptions{MSS: cookieMSS[mssIndexOf(s)]},
	}
	if s.HasTimestamps {
		syn.Syn.SACK = s.TSEcr&cookieSACK != 0
		if s.TSEcr&cookieECN != 0 {
			syn.Flags = ECE | CWR
		}
		if scale := uint8(s.TSEcr & cookieScale); scale != cookieScale {
			syn.Syn.HasScale = true
			syn.Syn.Scale = scale
		}
	}
	return syn
}
