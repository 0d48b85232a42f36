package rsocket

import "encoding/binary"

const (
	// SendDepth is how many works a stream has posted at most.
	SendDepth = 64
	// ReceiveDepth is how many receives to keep posted: one for each credit, and some for other messages.
	ReceiveDepth = credits + 16
	// Extra is how many bytes a [Memory] has after its ring.
	Extra = entries * entrySize
	// MaxRing is the size of the largest ring, in bytes. The value of a message can count that far.
	MaxRing = 1 << 28

	// credits is how many messages of data we grant. A Stream as the peer can use them all but its reserve, which must
	// leave more than dataDepth. They also limit the credit messages that a peer can cause without handling one, which
	// with our two ends must fit into the reserve at rsockets: 96 of their usual 384 credits.
	credits    = 88
	grantAfter = 32            // messages of data
	dataDepth  = SendDepth - 8 // data must not prevent credits
)

// Memory is registered with a device: a ring of an even number of bytes, and [Extra] more.
type Memory struct {
	Bytes []byte
	Addr  uint64 // of Bytes
	Key   uint32
}

func (m Memory) ring() uint64 { return uint64(len(m.Bytes) - Extra) }

func (m Memory) place(at, n uint64) Place { return Place{m.Addr + at, m.Key, uint32(n)} }

// A Work is an RDMA write of From.Len bytes. Works complete in the order in which they were posted.
type Work struct {
	From, To Place
	Message  uint32
	Silent   bool // it has no message, so only the peer's device sees it
}

// Counts are the positions of a stream.
type Counts struct {
	Written, Acked          uint64 // bytes to the peer
	Arrived, Taken          uint64 // bytes from the peer
	MessagesOut, MessagesIn uint64 // of data
}

// A Stream is one end of a connection. One goroutine uses it at a time, and only the stream changes its fields.
type Stream struct {
	Counts
	EOF        bool // the peer sends no more bytes
	PeerClosed bool // and it reads none

	post    func(Work)
	in, out Memory // after the rings: our table, and entries on their way to the peer's
	peer    hello

	places    []Place // where the next bytes go
	nextEntry uint64  // of our table
	limit     uint16  // of MessagesOut
	staged    uint64  // bytes that are written and not posted

	offered uint64 // counts halves of the ring of in
	granted uint16 // the limit of MessagesIn

	ends              [SendDepth]uint64 // of each posted work: Acked after its completion
	posted, completed uint64            // count works
	wantEnd, sentEnd  uint32            // 0, messageShutdown or messageClose
}

// New returns a stream that receives into in, whose key is the one for the peer. It sends from out, by calling post.
func New(in, out Memory, post func(Work)) *Stream {
	return &Stream{post: post, in: in, out: out, offered: 1, granted: credits, nextEntry: 1}
}

// Hello returns our parameters, for the peer.
func (s *Stream) Hello() []byte {
	return hello{binary.NativeEndian, credits, s.in.place(s.in.ring(), entries), s.in.place(0, s.half())}.marshal()
}

// Greet takes the peer's parameters. The stream sends nothing before. An error wraps EPROTO.
func (s *Stream) Greet(b []byte) (err error) {
	if s.peer, err = parseHello(b); err == nil {
		s.limit, s.places = s.peer.credits, append(make([]Place, 0, entries), s.peer.first)
	}
	return err
}

func (s *Stream) half() uint64 { return s.in.ring() / 2 }

// window returns how many more messages of data a limit allows us.
func (s *Stream) window(limit uint16) uint16 { return limit - uint16(s.MessagesOut) }

// reserve returns how many of the peer's credits data must leave unused.
//
// rsockets post one receive for each credit, and post them again only while their program is in a call. But our credit
// messages and our end need receives too. A message that finds none stays unacknowledged for as long as the program
// pauses, and the device does not report whether the peer is dead or only not ready. The reserve cannot exceed half of the
// credits, because the peer grants more only when it has read that many messages.
func (s *Stream) reserve() uint16 { return s.peer.credits / 4 }

// Received handles a message that has written n bytes. An error wraps EPROTO, and must end the connection.
func (s *Stream) Received(message, n uint32) error {
	switch kind, value := message&^valueMask, message&valueMask; {
	case s.peer.order == nil:
		return violation("a message before its hello")
	case kind == kindData:
		return s.receivedData(value, n)
	case kind == kindCredit:
		return s.receivedCredit(uint16(value), n)
	case message == messageShutdown:
		s.EOF = true
	case message == messageClose:
		s.EOF, s.PeerClosed = true, true
	case message != messageKeepAlive:
		return violation("an unknown message")
	}
	return nil
}

func (s *Stream) receivedData(length, n uint32) error {
	switch half := s.Arrived / s.half(); {
	case s.EOF:
		return violation("data after its end")
	case length != n:
		return violation("a length that differs from its bytes")
	case uint16(s.MessagesIn) == s.granted:
		return violation("data without a credit")
	case s.Arrived+uint64(n) > min(half+1, s.offered)*s.half():
		return violation("data beyond its place")
	}
	s.Arrived += uint64(n)
	s.MessagesIn++
	return nil
}

func (s *Stream) receivedCredit(limit uint16, n uint32) error {
	if s.window(limit) < s.window(s.limit) || s.window(limit) > s.peer.credits {
		return violation("fewer credits than before, or more than in its hello")
	}
	s.limit = limit
	if n == 0 {
		return nil
	}
	p := placeOf(s.in.Bytes[s.in.ring()+s.nextEntry%entries*entrySize:], s.peer.order)
	if n != entrySize || !p.holds(1) || len(s.places) == entries {
		return violation("a bad entry, or more than the table has")
	}
	s.places = append(s.places, p)
	s.nextEntry++
	return nil
}

// Read moves bytes that have arrived into p, and returns their number. [Stream.Flush] offers their room again.
func (s *Stream) Read(p []byte) (n int) {
	for n < len(p) && s.Taken < s.Arrived {
		at := s.Taken % s.in.ring()
		m := copy(p[n:], s.in.Bytes[at:min(s.in.ring(), at+s.Arrived-s.Taken)])
		n, s.Taken = n+m, s.Taken+uint64(m)
	}
	return n
}

// Room returns how many bytes the next message can still take. A stream accepts only bytes that it can send at once, so
// its end never waits for the peer's program.
func (s *Stream) Room() int {
	if len(s.places) == 0 || s.window(s.limit) <= s.reserve() || s.Pending() >= dataDepth {
		return 0
	}
	ring := s.out.ring()
	start := (s.Written - s.staged) % ring
	return int(min(min(uint64(s.places[0].Len), ring-start)-s.staged, ring-(s.Written-s.Acked)))
}

// Write copies as much of p as can be sent, and returns that length. Call [Stream.Flush] after the last of several.
func (s *Stream) Write(p []byte) (n int) {
	for n < len(p) && s.Room() > 0 {
		m := copy(s.out.Bytes[s.Written%s.out.ring():][:s.Room()], p[n:])
		n, s.Written, s.staged = n+m, s.Written+uint64(m), s.staged+uint64(m)
		if s.Room() == 0 {
			s.sendStaged()
		}
	}
	return n
}

// Lend is Write without a copy. The device reads from until Acked has reached the present value of Written.
func (s *Stream) Lend(from Place) (n int) {
	s.sendStaged()
	for n < int(from.Len) && s.Room() > 0 {
		m := min(int(from.Len)-n, s.Room())
		s.Written += uint64(m)
		s.sendData(Place{from.Addr + uint64(n), from.Key, uint32(m)})
		n += m
	}
	return n
}

func (s *Stream) sendStaged() {
	if n := s.staged; n > 0 {
		s.staged = 0
		s.sendData(s.out.place((s.Written-n)%s.out.ring(), n))
	}
}

func (s *Stream) sendData(from Place) {
	to := &s.places[0]
	s.MessagesOut++
	s.send(Work{From: from, To: *to, Message: kindData | from.Len})
	if to.Addr, to.Len = to.Addr+uint64(from.Len), to.Len-from.Len; to.Len == 0 {
		s.places = append(s.places[:0], s.places[1:]...)
	}
}

func (s *Stream) send(w Work) {
	s.ends[s.posted%SendDepth] = s.Written - s.staged
	s.posted++
	s.post(w)
}

// Completed records that the peer's device has acknowledged the oldest pending work.
func (s *Stream) Completed() {
	s.Acked = s.ends[s.completed%SendDepth]
	s.completed++
}

// Pending returns the number of works that have not completed.
func (s *Stream) Pending() int { return int(s.posted - s.completed) }

// Shutdown makes Flush end our direction. No Write may follow.
func (s *Stream) Shutdown() {
	if s.wantEnd == 0 {
		s.wantEnd = messageShutdown
	}
}

// Close makes Flush end both directions. No Write may follow. A peer that has closed gets the message too: rsockets wait
// for it or for the acknowledgement of their own close, and soft-RoCE repeats a close for ever if that is lost.
func (s *Stream) Close() { s.wantEnd = messageClose }

// Settled reports whether the peer needs nothing more from us: it has acknowledged all bytes and our end.
func (s *Stream) Settled() bool { return s.wantEnd == s.sentEnd && s.Pending() == 0 }

func (s *Stream) canControl() bool {
	return s.peer.order != nil && s.sentEnd != messageClose && s.Pending() < SendDepth
}

// Flush posts what is due: written bytes, our end, places and credits.
func (s *Stream) Flush() {
	s.sendStaged()
	for s.canControl() {
		var w Work
		switch {
		case s.wantEnd != s.sentEnd:
			s.sentEnd = s.wantEnd
			s.send(Work{Message: s.wantEnd})
			continue
		case s.EOF:
			return
		case (s.offered+1)*s.half()-s.Taken <= s.in.ring():
			w.From = s.out.place(s.out.ring()+s.offered%2*entrySize, entrySize)
			w.To = Place{s.peer.table.Addr + s.offered%uint64(s.peer.table.Len)*entrySize, s.peer.table.Key, entrySize}
			s.in.place(s.offered%2*s.half(), s.half()).put(s.out.Bytes[w.From.Addr-s.out.Addr:], s.peer.order)
			s.offered++
		case s.granted-uint16(s.MessagesIn) > credits-grantAfter:
			return
		}
		s.granted = uint16(s.MessagesIn) + credits
		w.Message = kindCredit | uint32(s.granted)
		s.send(w)
	}
}

// Probe posts an empty write, which a live device of the peer acknowledges.
func (s *Stream) Probe() {
	if s.sendStaged(); s.canControl() {
		s.send(Work{Silent: true})
	}
}
