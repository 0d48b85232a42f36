package tcpconn

import (
	"container/heap"
	"flag"
	"io"
	"math"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"
)

var trace = flag.Bool("tcpconn.trace", false, "log each segment of the model")

// A model is two hosts with one connection between them, in virtual time.
type model struct {
	*rand.Rand
	t          testing.TB
	start, now int64
	events     events
	dials      int // 2 in a simultaneous open
	scheduled  int
	hosts      [2]*host

	byCookie bool // the listener has made its connection from a cookie
	mayReset bool // it has reset a segment for a good reason
	isReset  bool // that has ended the run
}

func newModel(t testing.TB, seed int) *model {
	return &model{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), t: t, start: 1e9, now: 1e9}
}

func (m *model) chance(p float64) bool { return p > 0 && m.Float64() < p }

// between returns a number whose logarithm is uniform.
func between[T ~int | ~int64](m *model, least, most T) T {
	return T(float64(least) * math.Pow(float64(most)/float64(least), m.Float64()))
}

func (m *model) upTo(d time.Duration) time.Duration { return time.Duration(m.Int64N(int64(d) + 1)) }
func (m *model) elapsed() time.Duration             { return time.Duration(m.now - m.start) }

func (m *model) after(d time.Duration, do func()) {
	m.scheduled++
	heap.Push(&m.events, &event{m.now + int64(d), m.scheduled, do})
}

// connect makes two hosts that are already connected. Of the second handshake it takes only what does not follow from the first.
func (m *model) connect(a, b Handshake, o [2]Options) {
	b.SendNext, b.SendWindow, b.SendScale = a.ReceiveNext, a.ReceiveWindow, a.ReceiveScale
	b.ReceiveNext, b.ReceiveWindow, b.ReceiveScale = a.SendNext, a.SendWindow, a.SendScale
	b.SACK, b.Timestamps, b.ECN = a.SACK, a.Timestamps, a.ECN
	a.PeerTimestamp, b.PeerTimestamp = b.ClockZero+uint32(m.now/1e6), a.ClockZero+uint32(m.now/1e6)
	for i, h := range []Handshake{a, b} {
		m.hosts[i] = &host{checked: newChecked(m.t, h, o[i], m.now), m: m, name: 'a' + rune(i), wakeAt: Never, ackAt: Never}
	}
	m.hosts[0].peer, m.hosts[1].peer = m.hosts[1], m.hosts[0]
}

// run runs until both programs and both ends have finished, which may take so long.
func (m *model) run(limit time.Duration) {
	a, b := m.hosts[0], m.hosts[1]
	a.turn()
	b.turn()
	for !m.isReset {
		h := a
		if b.wakeAt < a.wakeAt {
			h = b
		}
		if len(m.events) > 0 && m.events[0].at <= h.wakeAt {
			e := heap.Pop(&m.events).(*event)
			m.now = e.at
			e.do()
		} else if h.wakeAt != Never {
			m.now, h.wakeAt = h.wakeAt, Never
			if h.opener == nil {
				h.tick(m.now)
			}
			h.turn()
		} else {
			break
		}
		if m.elapsed() > limit && !(a.IsClosed() && b.IsClosed()) {
			m.t.Fatalf("not over after %v:\n%+v\n%+v", m.elapsed(), a.Stats(), b.Stats())
		}
	}
	if m.isReset {
		return
	}
	for _, h := range m.hosts {
		// A host whose TIME-WAIT has ended resets a peer that has missed every acknowledgement of its FIN.
		h.must(h.State() == Closed || h.State() == Failed && h.resetInLastAck, "the connection is closed")
		h.must(h.eofAt != 0 && h.read.at == int64(h.peer.written) && h.toWrite == 0, "every byte has arrived")
		h.must(h.Memory() == 0, "a closed connection has no memory")
	}
	checkReleased(m.hosts[0].checked, m.hosts[1].checked)
}

type event struct {
	at    int64
	order int
	do    func()
}

// events is a heap.
type events []*event

func (e events) Len() int      { return len(e) }
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(*event)) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || e[i].at == e[j].at && e[i].order < e[j].order
}

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

// A host is the owner of a Conn, with its program and the link to its peer.
type host struct {
	*checked
	program
	link
	m    *model
	name rune
	peer *host

	opener    *opener // until it has a Conn
	agreed    Handshake
	announced Offer
	lacked    lacks

	late      time.Duration // the most that a timer is
	ackDelay  time.Duration // for AckLater
	burst     time.Duration // for AckSoon
	fills     float64       // the chance that a packet fills the device
	fullUntil int64

	wakeAt, wakeFor, ackAt int64
	turns                  int
	resetInLastAck         bool
}

// A program continues only when IsWritable or IsReadable would wake it.
type program struct {
	toWrite               int
	writeSize, readSize   int           // the most bytes of a call; 0: many
	writePause, readPause time.Duration // the most time after a call
	direct                bool          // a waiting read takes bytes from the segment
	closesLast            bool          // only after the peer's FIN

	writing, reading bool // it pauses
	eofAt            time.Duration
}

// turn runs the program, sends, and sets the timer.
func (h *host) turn() {
	m := h.m
	if h.opener != nil {
		h.turnOpening()
		return
	}
	if m.isReset = m.isReset || m.mayReset && h.State() == Failed; m.isReset {
		return
	}
	h.runProgram()
	if h.State() == Failed && !h.resetInLastAck {
		h.t.Fatalf("%c has failed after %v: %v\n%+v", h.name, m.elapsed(), h.err, h.Stats())
	}
	switch h.AckNeed() {
	case AckLater:
		h.ackAt = min(h.ackAt, m.now+int64(h.ackDelay))
	case AckSoon:
		h.ackAt = min(h.ackAt, m.now+int64(h.burst))
	}
	for m.now >= h.fullUntil && h.next(m.now >= h.ackAt, m.now) != nil {
		h.send(&h.seg)
		if m.chance(h.fills) {
			pause := between(m, time.Microsecond, 20*time.Millisecond)
			h.fullUntil = m.now + int64(pause)
			m.after(pause, h.turn)
		}
	}
	if h.AckNeed() == NoAck {
		h.ackAt = Never
	}
	if h.turns++; h.turns%(1+h.snd.board.records.Len()/16) == 0 { // a check reads all records
		h.check()
	}
	at := h.Deadline()
	if m.now >= h.fullUntil {
		at = min(at, h.ackAt)
	}
	if at == Never {
		h.wakeAt = Never
	} else if at != h.wakeFor || h.wakeAt == Never {
		h.wakeAt, h.wakeFor = min(h.wakeAt, max(at, m.now)+int64(m.upTo(h.late))), at
	}
}

func (h *host) callSize(most int) int {
	if most == 0 {
		return period
	}
	return 1 + h.m.IntN(most)
}

func (h *host) pause(pauses *bool, most time.Duration) {
	if most > 0 {
		*pauses = true
		h.m.after(h.m.upTo(most), func() { *pauses = false; h.turn() })
	}
}

func (h *host) runProgram() {
	now := h.m.now
	for h.eofAt == 0 && !h.reading && h.IsReadable() {
		n, err := h.readUpTo(h.callSize(h.readSize), now)
		if err == io.EOF {
			h.eofAt = h.m.elapsed() + 1
		} else if n == 0 || err != nil {
			h.t.Fatalf("%c is readable after %v, and reads %d bytes: %v", h.name, h.m.elapsed(), n, err)
		}
		h.pause(&h.reading, h.readPause)
	}
	for h.toWrite > 0 && !h.writing && h.IsWritable() {
		n, err := h.write(min(h.toWrite, h.callSize(h.writeSize)), now)
		if n == 0 || err != nil {
			h.t.Fatalf("%c is writable after %v, and writes %d bytes: %v", h.name, h.m.elapsed(), n, err)
		}
		h.toWrite -= n
		h.pause(&h.writing, h.writePause)
	}
	switch {
	case h.toWrite > 0 || h.writing:
	case h.eofAt != 0:
		h.Close(now)
	case !h.closesLast:
		h.CloseWrite(now)
	}
}

// deliver passes a segment to the connection, or answers it by a reset if that is closed.
func (h *host) deliver(ecn Codepoint, header []byte, payload [][]byte, size int) {
	s := Segment{ECN: ecn, Payload: payload, Len: size}
	s.ParseHeader(header)
	if h.opener != nil && !h.receiveOpening(&s) {
		h.turn()
		return
	}
	direct := 0
	if h.direct && !h.reading && h.eofAt == 0 && h.Unread() == 0 {
		direct = h.callSize(h.readSize)
	}
	before, state := h.read.at, h.State()
	if !h.receive(&s, direct, h.m.now) && s.Flags&(RST|ACK) == ACK {
		h.send(&Segment{Seq: s.Ack, Flags: RST})
	}
	if state == LastAck || state == Closing {
		h.resetInLastAck = h.err == syscall.ECONNRESET
	}
	if h.read.at > before {
		h.pause(&h.reading, h.readPause)
	}
	h.turn()
}

// A link is one direction of a path. The zero value is perfect.
type link struct {
	rate   int64 // in bytes a second; 0: unlimited
	queue  int   // in frames; 0: unlimited
	mss    int   // that its MTU allows; 0: any
	silent bool  // it drops longer frames without an ICMP error
	gso    bool  // it carries packets without cutting them
	delay  time.Duration
	jitter time.Duration // the most that is added to the delay, which reorders frames

	arrival func(time.Duration) time.Duration // postpones the time since the start at which a frame arrives

	// The chances of a frame. A damaged frame is a lost one, because its checksum is wrong.
	loss, bursts, duplicates, reorders float64
	lateBy                             time.Duration // the most, for a reordered frame
	drops                              func(*Segment) bool

	marks func(*Segment) bool // reports whether a frame with ECT gets CE

	downUntil, heldUntil int64
	burstLeft            int
	*transmitter

	lostBytes, sentBytes int // of payload
}

// A transmitter is the queue of a link. Several links may share one.
type transmitter struct {
	busyUntil int64
	queued    []int64 // when frames leave
}

// send cuts a packet into frames, and puts them on the link. They refer to the packet's memory until they arrive.
func (h *host) send(s *Segment) {
	m, l := h.m, &h.link
	p := s.Packet(s.HeaderLen())
	pieces, users := p.Pieces(nil)[1:], 1
	release := func() {
		if users--; users == 0 {
			p.Release()
		}
	}
	defer release()
	for left, first := s.Len, true; left > 0 || first; first = false {
		frame := *s
		if frame.Seq, frame.Len = s.Seq+uint32(s.Len-left), left; !l.gso && !s.IsMTUProbe && left > h.MSS() {
			frame.Flags, frame.Len = s.Flags&^(FIN|PSH), h.MSS()
		}
		size, header := frame.Len, make([]byte, len(p.Head))
		frame.PutHeader(header, 1, 2)
		var payload [][]byte
		for n := size; n > 0; {
			b := pieces[0][:min(n, len(pieces[0]))]
			if payload, pieces[0], n = append(payload, b), pieces[0][len(b):], n-len(b); len(pieces[0]) == 0 {
				pieces = pieces[1:]
			}
		}
		left -= size
		l.sentBytes += size
		if frame.ECN != NotECT && l.marks != nil && l.marks(&frame) {
			frame.ECN = CE
		}
		wait, ok := h.carry(&frame)
		if *trace {
			h.t.Logf("%12v %c %05b seq %d+%d ack %d window %d SACK %d arrives %v in %v; %s cwnd %d flight %d", m.elapsed(), h.name, frame.Flags,
				frame.Seq-uint32(h.snd.first), size, frame.Ack-uint32(h.peer.snd.first), int(frame.Window)<<h.rcv.scale,
				h.relative(frame.SACK[:frame.Blocks]), ok, wait, h.Stats().Phase, h.snd.path.Window, h.snd.path.InFlight)
		}
		if !ok {
			l.lostBytes += size
		}
		for ; ok; ok, wait = m.chance(l.duplicates), wait+m.upTo(l.lateBy) {
			users++
			m.after(wait, func() { h.peer.deliver(frame.ECN, header, payload, size); release() })
		}
	}
}

func (h *host) relative(blocks []Block) (from0 []Block) {
	for _, b := range blocks {
		from0 = append(from0, Block{b.Start - uint32(h.peer.snd.first), b.End - uint32(h.peer.snd.first)})
	}
	return from0
}

// carry returns how long a frame takes, or false if it is lost.
func (h *host) carry(s *Segment) (time.Duration, bool) {
	m, l := h.m, &h.link
	size := s.Len
	if !s.IsMTUProbe {
		size = min(size, h.MSS())
	}
	if mss, seq := l.mss, s.Seq; mss > 0 && size > int(h.snd.mtu.payloadOf(mss)) {
		m.after(l.delay, func() { // an ICMP error
			if !l.silent && h.Quotes(seq) {
				h.SetPathMSS(mss)
				h.turn()
			}
		})
		return 0, false
	}
	if l.transmitter == nil {
		l.transmitter = new(transmitter)
	}
	for len(l.queued) > 0 && l.queued[0] <= m.now {
		l.queued = l.queued[1:]
	}
	if m.chance(l.bursts) {
		l.burstLeft = 1 + m.IntN(30)
		m.after(between(m, time.Millisecond, time.Second), func() { l.burstLeft = 0 })
	}
	switch {
	case m.isOpening() && m.elapsed() > patience:
	case l.burstLeft > 0:
		l.burstLeft--
		return 0, false
	case m.now < l.downUntil || l.queue > 0 && len(l.queued) >= l.queue || m.chance(l.loss) || l.drops != nil && l.drops(s):
		return 0, false
	}
	if l.busyUntil = max(l.busyUntil, l.heldUntil, m.now); l.rate > 0 {
		l.busyUntil += int64(s.Len+s.HeaderLen()+34) * 1e9 / l.rate
	}
	l.queued = append(l.queued, l.busyUntil)
	wait := time.Duration(l.busyUntil-m.now) + l.delay + m.upTo(l.jitter)
	if m.chance(l.reorders) {
		wait += m.upTo(l.lateBy)
	}
	if l.arrival != nil {
		wait = l.arrival(m.elapsed()+wait) - m.elapsed()
	}
	return wait, true
}
