package tcpconn

import (
	"testing"
	"time"
)

var usualOffer = Offer{MSS: 1460, ReadBuffer: 1 << 20, MaxReadBuffer: 4 << 20}

// RFC 6528, section 3: the number is a clock plus a keyed hash of the addresses.
func TestInitialSequenceNumbers(t *testing.T) {
	dial := func(id ID, secret Secret, at time.Duration) (s Segment) {
		var o HalfOpen
		o.Dial(&id, usualOffer, &InitialSecret{Key: secret}, int64(at))
		o.Next(&s, int64(at))
		return s
	}
	first := dial(ID{}, Secret{}, 0)
	if later := dial(ID{}, Secret{}, time.Second); later.Seq-first.Seq != 1e9/64 || later.TSVal-first.TSVal != 1000 {
		t.Errorf("in a second the number grows by %d, and the timestamp by %d", later.Seq-first.Seq, later.TSVal-first.TSVal)
	}
	others := []Segment{dial(ID{}, Secret{0: 1}, 0), dial(ID{}, Secret{15: 1}, 0)}
	for word := range len(ID{}) {
		var id ID
		id[word] = 1
		others = append(others, dial(id, Secret{}, 0))
	}
	isNear := func(a, b uint32) bool { return a-b+1<<16 < 1<<17 }
	for i, s := range others {
		if isNear(s.Seq, first.Seq) || isNear(s.TSVal, first.TSVal) {
			t.Errorf("change %d of the secret or the ID gives %d and %d, after %d and %d", i, s.Seq, s.TSVal, first.Seq, first.TSVal)
		}
	}
}

// These are the vectors of SipHash's reference implementation for 0, 8, 16, 40 and 56 bytes. The
// bytes of the key and of the message count up from 0.
func TestSipHash(t *testing.T) {
	key := [16]byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}
	var message [7]uint64
	for i := range message {
		message[i] = 0x0706050403020100 + uint64(i)*0x0808080808080808
	}
	for words, want := range map[int]uint64{
		0: 0x726fdb47dd0e0e31,
		1: 0x93f5f5799a932462,
		2: 0x3f2acc7f57c29bdb,
		5: 0x0e3ea96b5304a7d0,
		7: 0xb78dbfaf3a8d83bd,
	} {
		if got := sipHash(&key, message[:words]); got != want {
			t.Errorf("%d words: got %#x, want %#x", words, got, want)
		}
	}
}

// A cookieListener has no backlog, so it answers each SYN with a cookie.
type cookieListener struct{ Listener[bool] }

func newCookieListener() *cookieListener {
	return &cookieListener{Listener[bool]{Secret: new(InitialSecret), Cookies: &Cookies{Secret: Secret{1}}}}
}

// answer passes a SYN to the listener, and returns its SYN-ACK and the peer's ACK.
func (l *cookieListener) answer(syn Segment, at time.Duration) (synAck, ack Segment) {
	var o HalfOpen
	syn.Flags = SYN
	l.Receive(&o, &ID{}, &syn, usualOffer, int64(at))
	o.Next(&synAck, int64(at))
	return synAck, Segment{Seq: synAck.Ack, Ack: synAck.Seq + 1, Flags: ACK, Window: 100, HasTimestamps: synAck.HasTimestamps, TSEcr: synAck.TSVal}
}

func (l *cookieListener) accepts(id ID, ack Segment, at time.Duration) bool {
	return l.Receive(new(HalfOpen), &id, &ack, usualOffer, int64(at)) == Opened
}

func TestCookieKeysRotateAndExpire(t *testing.T) {
	l := newCookieListener()
	_, first := l.answer(Segment{}, cookiePeriod-1)
	_, second := l.answer(Segment{}, cookiePeriod)
	if first.Ack == second.Ack {
		t.Error("two periods have the same cookie")
	}
	for _, c := range []struct {
		at            time.Duration
		first, second bool
	}{{2*cookiePeriod - 1, true, true}, {2 * cookiePeriod, false, true}, {3*cookiePeriod - 1, false, true}, {3 * cookiePeriod, false, false}} {
		if a, b := l.accepts(ID{}, first, c.at), l.accepts(ID{}, second, c.at); a != c.first || b != c.second {
			t.Errorf("after %v the cookies are accepted: %v and %v, want %v and %v", c.at, a, b, c.first, c.second)
		}
	}
	if l.answer(Segment{}, 4*cookiePeriod); l.accepts(ID{}, first, 4*cookiePeriod) {
		t.Error("a later cookie has made an old one valid again")
	}
}

// A listener that has sent no cookie has no key, not even one of zeros.
func TestNoCookieIsAcceptedUnlessOneWasSent(t *testing.T) {
	l := newCookieListener()
	l.Backlog = 1
	l.answer(Segment{Seq: 77}, 0)
	_, ofAnother := newCookieListener().answer(Segment{}, 0)
	for _, ack := range []Segment{ofAnother, {Seq: 1, Ack: cookie(new(Secret), &ID{}, 0, 1) + 1, Flags: ACK}} {
		if l.accepts(ID{}, ack, 0) {
			t.Errorf("%+v is accepted", ack)
		}
	}
}

// The listeners of one port are on different cores. Other ports are not overloaded.
func TestOnlyListenersOfItsPortAcceptACookie(t *testing.T) {
	sender := newCookieListener()
	sender.Port = 80
	_, ack := sender.answer(Segment{}, 0)
	for _, port := range []uint16{80, 81, 80 + 64} {
		l := newCookieListener()
		l.Cookies = sender.Cookies
		l.Port = port
		if got := l.accepts(ID{}, ack, 0); got != (port == sender.Port) {
			t.Errorf("a listener on port %d accepts the cookie: %v", port, got)
		}
	}
}

// RFC 9293, section 3.4: a stream begins at the byte after the SYN.
func TestCookieFitsOnlyItsSegment(t *testing.T) {
	l := newCookieListener()
	_, ack := l.answer(Segment{Seq: 1<<32 - 5, Syn: SynOptions{MSS: 1380}}, 0)
	for d := int32(-64); d <= 64; d++ {
		for _, by := range [][2]int32{{d, 0}, {0, d}, {d, d}, {d, -d}} {
			s := ack
			s.Seq, s.Ack = s.Seq+uint32(by[0]), s.Ack+uint32(by[1])
			if got := l.accepts(ID{}, s, 0); got != (d == 0) {
				t.Errorf("with Seq and Ack changed by %d the cookie is accepted: %v", by, got)
			}
		}
	}
	if l.accepts(ID{1}, ack, 0) {
		t.Error("the cookie fits other addresses")
	}
}

// RFC 4987, section 3.6: the echo of the timestamp brings back SACK and the window scale.
func TestCookieKeepsOptions(t *testing.T) {
	for i := range 4 * (maxScale + 2) {
		timestamps, scale, at := i&1 != 0, uint8(i>>2), time.Duration(i)*time.Millisecond
		offered := SynOptions{MSS: 1400, SACK: i&2 != 0}
		if scale <= maxScale {
			offered.HasScale, offered.Scale = true, scale
		}
		l := newCookieListener()
		synAck, ack := l.answer(Segment{HasTimestamps: timestamps, Syn: offered}, at)
		checkRoundTrip(t, &synAck)
		var o HalfOpen
		verdict := l.Receive(&o, &ID{}, &ack, usualOffer, int64(at))
		h, want := o.Agreed(&ack, int64(at)), offered
		if !timestamps {
			want = SynOptions{}
		}
		if verdict != Opened || h.MSS != 1380 || h.SACK != want.SACK || h.SendScale != want.Scale || h.SendWindow != 100<<want.Scale ||
			synAck.Syn.SACK != want.SACK || synAck.Syn.HasScale != want.HasScale || h.ReceiveScale != synAck.Syn.Scale || h.Timestamps != timestamps {
			t.Errorf("%+v with timestamps %v is answered by %+v, and gives %+v", offered, timestamps, synAck.Syn, h)
		}
		if timestamps && h.ClockZero+uint32(i)-synAck.TSVal > cookieBits {
			t.Errorf("the timestamp goes from %d to %d", synAck.TSVal, h.ClockZero+uint32(i))
		}
	}
}

func TestSYNSurvivesTheCodec(t *testing.T) {
	for i := range 16 {
		s := Segment{Seq: 1, Ack: 2, Flags: SYN | ACK, Window: 3, HasTimestamps: i&1 != 0, TSVal: 4, TSEcr: 5}
		s.Syn = SynOptions{SACK: i&2 != 0, HasScale: i&4 != 0, Scale: uint8(i & 4), MSS: uint16(i&8) * 100}
		checkRoundTrip(t, &s)
	}
}

// Without timestamps a repeated SYN gives no RTT (RFC 6298, section 3). An end that only receives never gets another sample,
// and its window must still grow on a long path.
func TestWindowGrowsAfterLostSYN(t *testing.T) {
	m := newModel(t, 1)
	o := Options{ReadBuffer: 1 << 20, WriteBuffer: 1 << 20, MaxReadBuffer: 4 << 20, MaxWriteBuffer: 4 << 20}
	plain := opener{offer: usualOffer, lacks: lacks{timestamps: true}, congestion: "cubic"}
	client, server := plain, plain
	m.prepare([2]*opener{&client, &server}, [2]Options{o, o})
	a, b := m.hosts[0], m.hosts[1]
	a.delay, a.downUntil, a.closesLast = 50*time.Millisecond, m.now+1, true
	b.delay, b.toWrite = a.delay, 8<<20
	b.listen(1)
	a.dial()
	if m.run(time.Hour); a.agreed.Timeouts == 0 || a.agreed.RTT != 0 || a.ReadBuffer <= 2<<20 {
		t.Errorf("after %+v the buffer has %d bytes", a.agreed, a.ReadBuffer)
	}
}

// The first SYN-ACK is lost on a path of 20 ms. The timer repeats it after a second, and so does the
// peer's repeated SYN 10 ms later.
func TestTimeoutAfterLostSYNACK(t *testing.T) {
	const ms = time.Millisecond
	syn := Segment{Flags: SYN, HasTimestamps: true}
	for _, c := range []struct {
		echoed, ackAt time.Duration // the times of the echoed timestamp and of the ACK
		wantRTO       time.Duration
	}{
		{1000 * ms, 1020 * ms, 220 * ms},
		{1010 * ms, 1030 * ms, 220 * ms},
		{1029 * ms, 1030 * ms, 220 * ms},  // no SYN-ACK had this timestamp
		{2000 * ms, 1030 * ms, 3000 * ms}, // likewise
		{0, 1030 * ms, 3000 * ms},         // the SYN-ACK has arrived, but the first ACK was lost
	} {
		var o HalfOpen
		var synAck Segment
		o.Answer(&ID{}, &syn, usualOffer, new(InitialSecret), 0)
		o.Next(&synAck, 0)
		o.Tick(int64(1000 * ms))
		o.Next(&synAck, int64(1000*ms))
		o.Receive(&syn, int64(1010*ms))
		o.Next(&synAck, int64(1010*ms))

		ack := Segment{Seq: 1, Ack: synAck.Seq + 1, Flags: ACK, HasTimestamps: true, TSEcr: o.timestamp(int64(c.echoed))}
		h := o.Agreed(&ack, int64(c.ackAt))
		h.Congestion = "cubic"
		var conn Conn
		conn.Init(h, Options{}, new(Shared), int64(c.ackAt))
		if got := conn.snd.path.RTO; got != c.wantRTO {
			t.Errorf("after an echo of %v at %v, the RTO is %v, want %v", c.echoed, c.ackAt, got, c.wantRTO)
		}
	}
}

// As on Linux, the least MSS of a cookie is the default of IPv4.
func TestCookieWithSmallMSS(t *testing.T) {
	l := newCookieListener()
	_, ack := l.answer(Segment{Syn: SynOptions{MSS: 512}}, 0)
	var o HalfOpen
	verdict := l.Receive(&o, &ID{}, &ack, usualOffer, 0)
	if mss := o.Agreed(&ack, 0).MSS; verdict != Opened || mss != 536 {
		t.Errorf("the verdict is %d and the MSS is %d, want Opened and 536", verdict, mss)
	}
}

// A program may ask for any backlog, but a SYN flood must not fill that one with handshakes.
func TestHalfOpenConnectionsAreBounded(t *testing.T) {
	l := newCookieListener()
	l.Backlog = 1 << 20
	kept := 0
	for range 5000 {
		if l.Receive(new(HalfOpen), &ID{}, &Segment{Flags: SYN}, usualOffer, 0) == Pending {
			kept++
		}
	}
	if kept != 4096 {
		t.Errorf("the listener keeps %d handshakes, want 4096", kept)
	}
}
