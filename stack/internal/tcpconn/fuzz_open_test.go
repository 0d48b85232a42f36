package tcpconn

import (
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// A fuzzedOpening is the fuzzer's state before it has a Conn.
type fuzzedOpening struct {
	*fuzzer
	t        *testing.T
	o        HalfOpen
	listener *Listener[bool] // nil: it dials
	isActive bool            // o is in use
	offer    Offer
	secret   InitialSecret

	peerSeq uint32    // of the peer's last SYN
	syns    []sentSYN // the last one is what the peer answers
}

type sentSYN struct {
	Segment
	at int64
}

// open steps a handshake from LISTEN or SYN-SENT. It returns false if the input ends before the connection is established.
func (z *fuzzer) open(t *testing.T, listens bool) bool {
	f := fuzzedOpening{fuzzer: z, t: t, peerSeq: choose[uint32](z, 0, 1<<31-3000, 1<<32-3000, 1<<32-1), offer: Offer{
		MSS: choose(z, 1460, 536, 100, 0, 1<<16), IPv6: choose(z, false, true), ReadBuffer: choose(z, 1<<16, 3000, 1),
		MaxReadBuffer: choose(z, 0, 1<<18, 1<<30), UserTimeout: choose(z, 0, 2*time.Second, Never),
	}}
	if listens {
		f.listener = &Listener[bool]{Backlog: choose(z, 1, 0), Secret: &f.secret, Cookies: &Cookies{Secret: Secret{1}}}
	}
	for len(z.input) > 0 {
		if !listens && !f.isActive {
			f.o.Dial(&ID{}, f.offer, &f.secret, z.now)
			f.isActive, f.syns = true, nil
			f.send()
		}
		switch op := z.byte() % 16; {
		case op < 11:
			if s := f.forge(); f.receive(&s) {
				f.establish(&s)
				return true
			}
		case op < 14:
			f.wait()
		case op == 14 && f.isActive:
			f.o.Abort()
			f.send()
			f.end()
		case listens:
			choose(z, func() { f.listener.Push(true) }, func() { f.listener.Accept() }, func() { f.listener.Backlog ^= 1 })()
		}
	}
	return false
}

func (f *fuzzedOpening) must(ok bool, what string) {
	if !ok {
		f.t.Helper()
		f.t.Fatalf("not true: %s\n%+v", what, f.o)
	}
}

// forge returns a segment, most often one that is nearly right.
func (f *fuzzedOpening) forge() Segment {
	z, last := f.fuzzer, sentSYN{}
	if len(f.syns) > 0 {
		last = f.syns[len(f.syns)-1]
	}
	off := func() uint32 { return choose[uint32](z, 0, 0, 0, 0, 0, 0, 0, 1, 1<<32-1, 8, 2000, 1<<16, 1<<31) }
	s := Segment{
		Flags: choose(z, SYN, SYN, SYN|ACK, SYN|ACK, ACK, ACK, ACK, ACK|FIN, RST, RST|ACK, Flags(z.byte())&(FIN|SYN|RST|PSH|ACK)),
		Seq:   f.peerSeq + 1 + off(), Ack: last.Seq + 1 + off(), Window: choose[uint16](z, 65535, 2000, 1, 0),
		HasTimestamps: choose(z, true, true, false), TSVal: choose[uint32](z, 1, 0, 100, 1<<32-50), TSEcr: last.TSVal + off(),
		Len: choose(z, 0, 0, 1, 1000),
	}
	if s.Flags&SYN != 0 {
		s.Seq--
		s.Syn = SynOptions{MSS: choose[uint16](z, 1460, 536, 0, 1, 65535), SACK: choose(z, true, true, false), HasScale: choose(z, true, true, false)}
		if s.Syn.HasScale {
			s.Syn.Scale = choose[uint8](z, 7, 0, maxScale)
		}
	}
	return s
}

// receive passes a segment to the handshake, and checks the verdict against the SYNs that were sent.
func (f *fuzzedOpening) receive(s *Segment) (opened bool) {
	l, wasActive, gotSYN := f.listener, f.isActive, f.isActive && f.o.GotSYN()
	var verdict Verdict
	if wasActive {
		verdict = f.o.Receive(s, f.now)
	} else {
		verdict = l.Receive(&f.o, &ID{}, s, f.offer, f.now)
		f.isActive = verdict == Pending
		f.must(verdict != Overflow || l.IsFull(), "only a full queue overflows")
		f.must(verdict != Pending && verdict != Opened || !l.IsFull(), "a full queue takes no connection")
		f.must(verdict != Pending || s.Flags&(SYN|ACK|RST|FIN) == SYN, "only a SYN begins a handshake")
	}
	acknowledges := func(syn sentSYN) bool { return s.Flags&ACK != 0 && s.Ack == syn.Seq+1 }
	switch verdict {
	case Opened:
		f.must(s.Flags&RST == 0 && (gotSYN || wasActive == (s.Flags&SYN != 0)), "both ends have sent a SYN")
		f.must(slices.ContainsFunc(f.syns, func(syn sentSYN) bool {
			switch {
			case !wasActive:
				return acknowledges(syn) && s.Seq == syn.Ack && f.now-syn.at < 2*int64(cookiePeriod)
			case gotSYN:
				return acknowledges(syn) && s.Seq+uint32(s.Flags&SYN/SYN)-syn.Ack <= uint32(syn.Window)
			}
			return acknowledges(syn)
		}), "the segment answers a SYN that was sent")
		return l == nil || !l.IsFull()
	case Refused:
		last := f.syns[len(f.syns)-1]
		f.must(s.Flags&RST != 0 && (gotSYN && s.Seq == last.Ack || !gotSYN && acknowledges(last)), "only an exact reset refuses")
		f.end()
		return false
	}
	answer := f.send()
	f.must(s.Flags&RST == 0 || answer == 0 || answer == ACK && gotSYN, "a reset gets at most a challenge ACK")
	f.must(answer&RST == 0 || s.Flags&ACK != 0, "only a wrong ACK gets a reset")
	return false
}

// send takes the segment that is due, and returns its flags.
func (f *fuzzedOpening) send() Flags {
	var s Segment
	if !f.o.Next(&s, f.now) {
		return 0
	}
	checkRoundTrip(f.t, &s)
	if s.Flags&SYN != 0 {
		if f.syns = append(f.syns, sentSYN{s, f.now}); s.Flags&ACK != 0 {
			f.peerSeq = s.Ack - 1
		}
	}
	f.must(!f.o.Next(new(Segment), f.now), "one event causes one segment")
	return s.Flags
}

func (f *fuzzedOpening) wait() {
	if f.now += int64(choose(f.fuzzer, 1, time.Millisecond, challengeInterval, time.Second, cookiePeriod)); !f.isActive {
		return
	}
	if !f.o.Tick(f.now) {
		f.end()
		return
	}
	f.must(f.o.Deadline() > f.now && f.o.Deadline() <= f.now+int64(64*time.Second), "the next deadline is near")
	f.send()
}

func (f *fuzzedOpening) end() {
	if f.isActive = false; f.listener != nil {
		f.listener.Forget()
		f.must(f.listener.halfOpen == 0, "the listener counts its handshakes")
	}
}

func (f *fuzzedOpening) establish(last *Segment) {
	z, h := f.fuzzer, f.o.Agreed(last, f.now)
	f.must(h.MSS <= max(f.offer.MSS, 1) && max(h.SendScale, h.ReceiveScale) <= maxScale && h.RTT >= 0, "the agreement is possible")
	h.Congestion, z.received = choose(z, congestion.Names...), int64(h.ReceiveNext)
	z.checked = newChecked(f.t, h, Options{ReadBuffer: f.offer.ReadBuffer, WriteBuffer: 1 << 16, MaxReadBuffer: min(f.offer.MaxReadBuffer, 1<<18)}, z.now)
	if last.Flags&SYN == 0 {
		z.deliver(last)
	}
}

// checkRoundTrip checks that a segment without payload is the same after it is written and parsed.
func checkRoundTrip(t testing.TB, s *Segment) {
	t.Helper()
	header := make([]byte, s.HeaderLen())
	s.PutHeader(header, 1, 2)
	var got Segment
	got.ParseHeader(header)
	if len(header)%4 != 0 || int(header[12]>>4)*4 != len(header) || got.Seq != s.Seq || got.Ack != s.Ack || got.Flags != s.Flags || got.Window != s.Window ||
		got.Syn != s.Syn || got.HasTimestamps != s.HasTimestamps || s.HasTimestamps && (got.TSVal != s.TSVal || got.TSEcr != s.TSEcr) {
		t.Fatalf("%+v is written as %x, and parsed as %+v", *s, header, got)
	}
}
