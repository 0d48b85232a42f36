package rsocket

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
)

const (
	ring     = 256
	sendRing = 200 // it wraps elsewhere than the peer's ring
)

// An end is a stream on a device in memory, which executes works when the test calls deliver.
type end struct {
	*Stream
	lent  Memory
	works []Work
}

func newEnd(t testing.TB) *end {
	e := &end{lent: Memory{make([]byte, 300), 0x3000, 3}}
	e.Stream = New(Memory{make([]byte, ring+Extra), 0x1000, 1}, Memory{make([]byte, sendRing+Extra), 0x2000, 2}, func(w Work) {
		if e.works = append(e.works, w); len(e.works) > SendDepth {
			t.Fatal("the send queue has overflowed")
		}
		e.source(w)
	})
	return e
}

func connect(t testing.TB) (a, b *end) {
	a, b = newEnd(t), newEnd(t)
	if err := errors.Join(a.Greet(b.Hello()), b.Greet(a.Hello())); err != nil {
		t.Fatal(err)
	}
	a.Flush()
	b.Flush()
	return a, b
}

// bytesAt panics unless p is a part of m.
func bytesAt(m Memory, p Place, n uint32) []byte {
	if n == 0 {
		return nil
	} else if p.Key != m.Key {
		panic("a wrong key")
	}
	return m.Bytes[p.Addr-m.Addr:][:n]
}

func (e *end) source(w Work) []byte {
	if w.From.Key == e.lent.Key {
		return bytesAt(e.lent, w.From, w.From.Len)
	}
	return bytesAt(e.out, w.From, w.From.Len)
}

// deliver executes up to n works.
func (e *end) deliver(t testing.TB, to *end, n int) {
	for ; n > 0 && len(e.works) > 0; n-- {
		w := e.works[0]
		e.works = e.works[1:]
		copy(bytesAt(to.in, w.To, w.From.Len), e.source(w))
		if e.Completed(); w.Silent {
			continue
		}
		if err := to.Received(w.Message, w.From.Len); err != nil {
			t.Fatal(err)
		}
	}
}

// The bytes arrive in order, however the steps of both ends alternate, also after the count of messages has wrapped.
func TestTransfer(t *testing.T) {
	a, b := connect(t)
	source := rand.NewChaCha8([32]byte{})
	r := rand.New(source)
	source.Read(a.lent.Bytes)
	var sent, got []byte
	for steps := 0; !b.EOF || b.Taken < b.Arrived; steps++ {
		p := make([]byte, 1+r.IntN([]int{1, 1, 1, 300}[steps/1000%4]))
		switch step := r.IntN(6); {
		case steps > 5_000_000:
			t.Fatalf("stuck at %+v", a.Counts)
		case step == 0:
			a.deliver(t, b, r.IntN(8))
		case step == 1:
			b.Flush()
			b.deliver(t, a, r.IntN(8))
		case step == 2:
			p = make([]byte, r.IntN(300))
			got = append(got, p[:b.Read(p)]...)
		case a.MessagesOut > 1<<16+100:
			a.Shutdown()
			a.Flush()
		case step == 3:
			sent = append(sent, a.lent.Bytes[:a.Lend(a.lent.place(0, uint64(len(p))))]...)
		default:
			source.Read(p)
			if sent = append(sent, p[:a.Write(p)]...); step == 4 {
				a.Flush()
			}
		}
	}
	if !bytes.Equal(got, sent) || a.Acked != uint64(len(sent)) {
		t.Errorf("%d bytes were sent, %d acknowledged, and %d have arrived", len(sent), a.Acked, len(got))
	}
}

// A library is a peer that behaves like rdma-core's rsockets. It has one receive for each credit and none to spare, and
// it handles messages and posts their receives again only while its program is in a call.
type library struct {
	t        *testing.T
	to       *end
	receives int    // posted
	arrived  []Work // in the completion queue

	unread, read, grantAt int // count messages of data
	sent, limit           uint16
	places                int // that it may fill
}

const libraryCredits = 384

func newLibrary(t *testing.T) *library {
	l := &library{t: t, to: newEnd(t), receives: libraryCredits, grantAt: libraryCredits / 2, limit: credits, places: 1}
	if err := l.to.Greet(hello{binary.NativeEndian, libraryCredits, Place{0xa000, 7, 2}, Place{0xb000, 8, MaxRing}}.marshal()); err != nil {
		t.Fatal(err)
	}
	return l
}

// receive executes the stream's works, as the library's device does without the program.
func (l *library) receive() {
	for l.to.Flush(); len(l.to.works) > 0; l.to.Flush() {
		w := l.to.works[0]
		l.to.works = l.to.works[1:]
		if l.receives--; l.receives < 0 {
			l.t.Fatalf("receiver not ready for the message %#x at %+v", w.Message, l.to.Counts)
		}
		if w.Message&^valueMask == kindCredit && w.From.Len > 0 {
			l.places++ // the library reads its table without waiting for the message
		}
		l.arrived = append(l.arrived, w)
		l.to.Completed()
	}
}

// call handles the messages that have arrived, and reads up to n messages of data.
func (l *library) call(n int) {
	for _, w := range l.arrived {
		switch w.Message &^ valueMask {
		case kindData:
			l.unread++
		case kindCredit:
			l.limit = uint16(w.Message)
		}
	}
	l.receives, l.arrived = libraryCredits, nil
	n = min(n, l.unread)
	if l.unread, l.read = l.unread-n, l.read+n; l.read >= l.grantAt {
		l.grantAt = l.read + libraryCredits/2
		l.send(kindCredit|uint32(uint16(l.read+libraryCredits)), 0)
	}
}

// fillPlace sends one message that fills a place, if it may. Each causes a credit message when the stream has read it.
func (l *library) fillPlace() {
	if l.places > 0 && l.sent != l.limit {
		l.places, l.sent = l.places-1, l.sent+1
		l.send(kindData|ring/2, ring/2)
	}
}

func (l *library) send(message, n uint32) {
	if err := l.to.Received(message, n); err != nil {
		l.t.Fatal(err)
	}
}

// A message that finds no receive stays unacknowledged until the peer's program runs, which looks like a dead peer.
func TestPausedLibraryHasAReceiveForEveryMessage(t *testing.T) {
	for seed := range uint64(50) {
		r, l := rand.New(rand.NewPCG(seed, 0)), newLibrary(t)
		for range 1 + r.IntN(20) {
			l.call(r.IntN(2 * libraryCredits))
			for range r.IntN(2 * libraryCredits) { // the pause
				l.to.Write([]byte{0})
				l.fillPlace()
				l.to.Read(make([]byte, ring))
				l.receive()
			}
		}
		l.to.Shutdown()
		l.receive()
		l.to.Close()
		if l.receive(); !l.to.Settled() {
			t.Fatalf("seed %d: the close waits for the peer's program", seed)
		}
	}
}

// rsockets grant new credits when they have read half of them, so a stream must be able to send that many.
func TestReserveLeavesHalfOfTheCredits(t *testing.T) {
	for _, peerCredits := range []uint16{1, 2, 3, 16, credits, libraryCredits} {
		e := newEnd(t)
		if err := e.Greet(hello{binary.NativeEndian, peerCredits, Place{0xa000, 7, 2}, Place{0xb000, 8, MaxRing}}.marshal()); err != nil {
			t.Fatal(err)
		}
		for e.Write([]byte{0}) == 1 {
			for e.Flush(); len(e.works) > 0; e.works = e.works[1:] {
				e.Completed()
			}
		}
		if 2*e.MessagesOut < uint64(peerCredits) {
			t.Errorf("%d credits allow %d messages", peerCredits, e.MessagesOut)
		}
	}
}

func TestClose(t *testing.T) {
	a, b := connect(t)
	a.Write([]byte("last"))
	a.Close()
	if a.Flush(); a.Settled() {
		t.Error("settled before the acknowledgement")
	}
	if a.deliver(t, b, SendDepth); !a.Settled() || !b.PeerClosed || b.Arrived != 4 {
		t.Errorf("settled %v, closed %v, %d bytes", a.Settled(), b.PeerClosed, b.Arrived)
	}
	b.Close()
	if b.Flush(); b.Settled() {
		t.Error("the second close is settled before its acknowledgement")
	}
	if b.deliver(t, a, SendDepth); !b.Settled() || !a.PeerClosed {
		t.Errorf("the second close: settled %v, arrived %v", b.Settled(), a.PeerClosed)
	}
}

// bigHello is of a big-endian peer: 2 credits, a table of 3 entries at 0xa000, and 8 bytes at 0xb000.
func bigHello() []byte {
	b, _ := hex.DecodeString("01010002" + "00000000" + "000000000000a000" + "00000007" + "00000003" + "000000000000b000" + "00000008" + "00000008")
	return b
}

func TestBigEndianPeer(t *testing.T) {
	e := newEnd(t)
	if err := e.Greet(bigHello()); err != nil {
		t.Fatal(err)
	}
	n := e.Write(make([]byte, 100))
	e.Flush()
	if n != 8 || len(e.works) != 2 || e.works[0].To.Addr != 0xb000 || e.works[1].To != (Place{0xa010, 7, 16}) {
		t.Fatalf("%d bytes, %+v", n, e.works)
	}
	if got := placeOf(e.source(e.works[1]), binary.BigEndian); got != e.in.place(ring/2, ring/2) {
		t.Errorf("the entry is %+v", got)
	}
}

func TestBadHello(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"short":           func(b []byte) []byte { return b[:HelloSize-1] },
		"version":         func(b []byte) []byte { b[0] = 2; return b },
		"no credits":      func(b []byte) []byte { b[3] = 0; return b },
		"one entry":       func(b []byte) []byte { b[23] = 1; return b },
		"the table wraps": func(b []byte) []byte { binary.BigEndian.PutUint64(b[8:], 1<<64-20); return b },
		"an empty place":  func(b []byte) []byte { b[39] = 0; return b },
		"the place wraps": func(b []byte) []byte { binary.BigEndian.PutUint64(b[24:], 1<<64-4); return b },
	} {
		if err := CheckHello(change(bigHello())); !errors.Is(err, syscall.EPROTO) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := newEnd(t).Received(kindData|1, 1); !errors.Is(err, syscall.EPROTO) {
		t.Errorf("a message before the hello: %v", err)
	}
}

func TestBadMessages(t *testing.T) {
	type message struct{ message, n uint32 }
	var flood []message
	for range credits + 1 {
		flood = append(flood, message{1, 1})
	}
	entry, good := message{kindCredit | credits, entrySize}, Place{1, 1, 1}
	for _, c := range []struct {
		want     string
		entry    Place
		messages []message // only the last one is bad
	}{
		{"differs", good, []message{{5, 4}}},
		{"beyond its place", good, []message{{ring/2 + 1, ring/2 + 1}}},
		{"beyond its place", good, []message{{ring / 2, ring / 2}, {ring / 2, ring / 2}, {1, 1}}},
		{"without a credit", good, flood},
		{"after its end", good, []message{{messageKeepAlive, 0}, {messageShutdown, 0}, {1, 1}}},
		{"fewer credits", good, []message{{kindCredit | (credits - 1), 0}}},
		{"more than in its hello", good, []message{{kindCredit | (credits + 1), 0}}},
		{"bad entry", good, []message{{kindCredit | credits, entrySize - 1}}},
		{"bad entry", Place{1, 1, 0}, []message{entry}},
		{"bad entry", Place{1<<64 - 1, 1, 2}, []message{entry}},
		{"more than the table", good, []message{entry, entry}},
		{"unknown", good, []message{{6 << 29, 0}}},
	} {
		e, _ := connect(t)
		for i := range entries {
			c.entry.put(e.in.Bytes[ring+i*entrySize:], binary.NativeEndian)
		}
		for i, m := range c.messages {
			err := e.Received(m.message, m.n)
			if last := i == len(c.messages)-1; last != errors.Is(err, syscall.EPROTO) || last && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s, message %d: %v", c.want, i, err)
			}
		}
	}
}

// FuzzPeer has a peer with any hello, messages and table, between our own calls. The stream must not panic, overflow its
// send queue, send from other memory than its own, or take more bytes than its ring has.
func FuzzPeer(f *testing.F) {
	f.Add(bigHello(), []byte{0, 0, 9, 1, 5, 0, 2, 0, 200, 3, 0, 0, 4, 31, 7, 5, 0, 3, 6, 0, 100, 0, 7, 2})
	f.Add(newEnd(f).Hello(), []byte{2, 0, 255, 4, 28, 50, 5, 0, 65, 3, 0, 0, 6, 0, 255, 7, 0, 0})
	f.Fuzz(func(t *testing.T, hello, steps []byte) {
		e := newEnd(t)
		for err := e.Greet(hello); err == nil && len(steps) >= 3; steps = steps[3:] {
			switch x, y := uint32(steps[1]), uint32(steps[2]); steps[0] % 8 {
			case 0:
				err = e.Received(x<<29|x>>3<<24|y, y*(1-min(x, 1)))
			case 1:
				e.Read(make([]byte, x))
			case 2:
				e.Write(make([]byte, y))
			case 3:
				if len(e.works) > 0 {
					e.works = e.works[1:]
					e.Completed()
				}
			case 4:
				e.in.Bytes[ring+x%Extra] = byte(y)
			case 5:
				err = e.Received(kindCredit|y, entrySize^x)
			case 6:
				e.Lend(e.lent.place(0, uint64(y)))
			case 7:
				e.Probe()
			}
			if steps[0] < 128 {
				e.Flush()
			}
			if e.Arrived-e.Taken > ring || e.Written-e.Acked > sendRing || len(e.places) > entries {
				t.Fatalf("%+v, %d places", e.Counts, len(e.places))
			}
		}
	})
}
