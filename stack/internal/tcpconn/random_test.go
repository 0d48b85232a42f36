package tcpconn

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// TestEveryByteArrives runs random handshakes and programs over random links. A subtest's name is its seed. The flag
// -tcpconn.trace logs the segments of the seeds that -run selects.
func TestEveryByteArrives(t *testing.T) {
	for seed := range testenv.Size(100, testenv.FullSize(200, 1500), 100_000) {
		if !t.Run(strconv.Itoa(seed), func(t *testing.T) { randomModel(t, seed).run(randomLimit) }) {
			return
		}
	}
}

// randomLimit is the virtual time for a seed. The slowest ones wait for a timeout after every few short segments.
const randomLimit = time.Hour

func oneOf[T any](m *model, from ...T) T { return from[m.IntN(len(from))] }

// sometimes returns v with a chance, and else zero.
func sometimes[T any](m *model, p float64, v T) (zero T) {
	if m.chance(p) {
		return v
	}
	return zero
}

func randomModel(t *testing.T, seed int) *model {
	m := newModel(t, seed)
	m.now = between[int64](m, 1, 1e17)
	m.start = m.now
	mss := oneOf(m, 1460, 1460, 1440, 536, 8960, 65495, between(m, 1, 200), between(m, 200, 65535))
	segment := min(max(mss, minMSS), 4000) // the unit of sizes, so that each seed takes about the same time
	delay := sometimes(m, 0.95, between(m, time.Microsecond, 300*time.Millisecond))
	var openers [2]*opener
	var o [2]Options
	for i := range o {
		buffer := func() int { return oneOf(m, 1<<16, 1<<20, between(m, segment/4, 300*segment)) }
		o[i] = Options{ReadBuffer: buffer(), WriteBuffer: buffer(), Nagle: m.chance(0.3)}
		if m.chance(0.5) {
			o[i].MaxReadBuffer, o[i].MaxWriteBuffer = 4<<20, 4<<20
		}
		openers[i] = &opener{
			offer:      Offer{MSS: oneOf(m, mss, mss, mss, 1460), ReadBuffer: o[i].ReadBuffer, MaxReadBuffer: 1<<(16+m.IntN(15)) - 1, ECN: seed%3 == 0},
			lacks:      lacks{mss: m.chance(0.03), scale: m.chance(0.1), sack: m.chance(0.13), timestamps: m.chance(0.16)},
			secret:     InitialSecret{Key: Secret{byte(i), byte(seed), byte(seed >> 8)}},
			congestion: oneOf(m, congestion.Names...),
			// Most streams and clocks soon pass 2³¹ or 2³².
			firstSeq:   oneOf[uint32](m, 0, 1<<31, m.Uint32()) - uint32(between(m, 1, 100*segment)),
			firstClock: oneOf[uint32](m, 0, 1<<31, m.Uint32()) - uint32(m.now/1e6) - uint32(between(m, 1, 2000)),
		}
	}
	m.prepare(openers, o)
	closesLast := m.IntN(4)
	for i, h := range m.hosts {
		h.program = randomProgram(m, sometimes(m, 1-0.4*float64(i), between(m, 1, oneOf(m, 30, 30, 300, 300, 300, 1500))*segment-m.IntN(segment)))
		h.closesLast = i == closesLast
		h.link = randomLink(m, delay)
		h.marks = func(*Segment) bool { return m.chance([]float64{0, 0.01, 0.1, 1}[seed%4]) }
		h.late = sometimes(m, 0.5, between(m, time.Microsecond, 50*time.Millisecond))
		h.ackDelay, h.burst = oneOf(m, 0, time.Millisecond, 40*time.Millisecond, ackDelay), sometimes(m, 0.5, between(m, 1, time.Millisecond))
		h.fills = sometimes(m, 0.3, m.Float64()/4)
		h.opener.opened = func() {
			if m.chance(0.3) {
				h.SetKeepAlive(KeepAlive{true, between(m, 50*time.Millisecond, time.Minute), 10 * time.Second, 60}, m.now)
			}
			for range m.IntN(6) {
				m.after(between(m, delay+1, 100*delay+time.Second), func() { h.change(segment) })
			}
		}
	}
	randomHandshake(m, delay)
	return m
}

// randomHandshake makes the first host dial. The second one listens, or it dials too.
func randomHandshake(m *model, delay time.Duration) {
	a, b := m.hosts[0], m.hosts[1]
	soon := func() time.Duration { return oneOf(m, m.upTo(3*delay), m.upTo(patience)) }
	for _, h := range m.hosts {
		loss := sometimes(m, 0.3, 0.5)
		h.drops = func(*Segment) bool { return m.isOpening() && m.chance(loss) }
	}
	m.after(0, a.dial)
	if m.chance(0.2) {
		m.after(soon(), b.dial)
		return
	}
	l := b.listen(1)
	if m.chance(0.3) { // another client has the only place for a handshake, so this one gets a cookie
		l.halfOpen++
		if m.chance(0.5) {
			m.after(soon(), l.Forget)
		}
	}
	if m.chance(0.2) { // other clients fill the accept queue for a while
		from := soon()
		m.after(from, func() { l.Push(true); l.Push(true) })
		m.after(from+soon(), func() { l.Accept() })
	}
}

func randomProgram(m *model, size int) program {
	call := func() int { return sometimes(m, 0.6, min(between(m, size/200+1, size+1), period)) }
	pause := func() time.Duration { return sometimes(m, 0.4, between(m, time.Microsecond, time.Second)) }
	return program{
		toWrite: size, writeSize: call(), readSize: sometimes(m, 0.6, between(m, 2000, period)),
		writePause: pause(), readPause: pause(), direct: m.chance(0.5),
	}
}

func randomLink(m *model, delay time.Duration) link {
	often := func(most float64) float64 { return sometimes(m, 0.4, most/float64(between(m, 1, 50))) }
	return link{
		rate: sometimes(m, 0.8, between[int64](m, 1e5, 1e9)), queue: sometimes(m, 0.6, between(m, 2, 200)), gso: m.chance(0.15),
		delay: delay, jitter: sometimes(m, 0.2, between(m, 1, 2*delay+1)),
		loss: often(0.15), bursts: often(0.02), duplicates: often(0.2), reorders: often(0.3), lateBy: between(m, delay/20+1, 4*delay+time.Millisecond),
	}
}

// change makes one random change of the link or the options.
func (h *host) change(segment int) {
	m := h.m
	lasts := between(m, time.Millisecond, 30*time.Second)
	switch m.IntN(9) {
	case 0:
		h.downUntil = m.now + int64(lasts)
	case 1:
		h.heldUntil = m.now + int64(lasts/10)
	case 2:
		h.rate, h.queue = between[int64](m, 1e5, 1e9), between(m, 2, 200)
	case 3:
		h.delay = min(between(m, h.delay/4+1, h.delay*4+1), time.Second)
	case 4:
		h.mss = between(m, segment/4, segment)
		h.silent = h.mss >= slices.Min(fallbackMSS[:]) && m.chance(0.5)
		if m.chance(0.5) { // the path widens again, or only the reported MTU expires
			m.after(lasts, func() { h.mss = sometimes(m, 0.5, h.mss); h.SetPathMSS(maxPacket); h.turn() })
		}
	case 5:
		h.Pressure = oneOf(m, Scarce, Exhausted)
		m.after(5*lasts, func() { h.Pressure = 0; h.UpdateWindow(); h.turn() })
	case 6:
		h.ReadBuffer, h.WriteBuffer = between(m, segment, 300*segment), between(m, segment, 300*segment)
	case 7:
		h.SetCongestion(oneOf(m, congestion.Names...), m.now)
	case 8:
		h.Nagle, h.UnsentLimit = !h.Nagle, sometimes(m, 0.5, between(m, 1, 100*segment))
	}
	h.UpdateWindow()
	h.turn()
}
