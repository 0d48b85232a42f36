package tcpconn

import (
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// transfer returns a model in which the first host sends size bytes over 100 Mbit/s, with a round trip of 10 ms.
func transfer(t *testing.T, seed, size int, h Handshake) *model {
	m := newModel(t, seed)
	h.SendWindow, h.ReceiveWindow, h.SendScale, h.ReceiveScale, h.MSS, h.RTT = 1<<16-1, 1<<16-1, 7, 7, 1460, 10*time.Millisecond
	h.ClockZero = 1
	o := Options{ReadBuffer: 4 << 20, WriteBuffer: 4 << 20}
	m.connect(h, h, [2]Options{o, o})
	for _, h := range m.hosts {
		h.rate, h.delay, h.ackDelay = 100e6/8, 5*time.Millisecond, 40*time.Millisecond
	}
	m.hosts[0].toWrite, m.hosts[1].closesLast = size, true
	return m
}

// TestRecoveryWastesLittle bounds what a transfer of 2 MiB costs, which takes 200 ms on a perfect link. The bounds are for
// the average of some seeds.
func TestRecoveryWastesLittle(t *testing.T) {
	testenv.FullOnly(t, "many transfers under loss")
	const size, seeds, ms = 2 << 20, 5, time.Millisecond
	type cost struct {
		time             time.Duration
		needless         int // retransmitted segments that the peer has got already
		timeouts, undone int // of all seeds
	}
	const many = 1000
	both, onlySACK, noSACK := Handshake{SACK: true, Timestamps: true}, Handshake{SACK: true}, Handshake{Timestamps: true}
	soon := func(a *host, do func()) { a.m.after(40*ms, do) }
	reorder := func(a, _ *host) { a.reorders, a.lateBy = 0.01, 5*ms }
	jitter := func(a, b *host) { a.jitter, b.jitter = 3*ms, 3*ms }
	stall := func(a, _ *host) { soon(a, func() { a.heldUntil = a.m.now + int64(500*ms) }) }
	lose := func(times int, at ...int) func(a, _ *host) {
		return func(a, _ *host) {
			lost := map[int]int{}
			a.drops = func(s *Segment) bool {
				i := slices.IndexFunc(at, func(at int) bool { return int(s.Seq) <= at && at < int(s.Seq)+s.Len+int(s.Flags&FIN) })
				lost[i]++
				return i >= 0 && lost[i] <= times
			}
		}
	}
	for _, c := range []struct {
		name string
		h    Handshake
		set  func(a, b *host)
		most cost
	}{
		{"a perfect link", both, func(_, _ *host) {}, cost{time: 210 * ms}},
		{"duplicates", both, func(a, b *host) { a.duplicates, b.duplicates = 0.1, 0.1 }, cost{time: 210 * ms}},
		{"1 % lost", both, func(a, _ *host) { a.loss = 0.01 }, cost{time: 1100 * ms}},
		{"a short queue", both, func(a, _ *host) { a.queue = 20 }, cost{time: 220 * ms}},
		{"a lost tail", both, lose(1, size-2000, size-1, size), cost{time: 260 * ms}},
		{"a loss, and a lost FIN", both, lose(1, size/2, size), cost{time: 360 * ms}},
		{"a lost retransmission", both, lose(2, size/2), cost{time: 220 * ms}},
		{"three losses without SACK", noSACK, lose(1, size/2, size/2+5000, size/2+10000), cost{time: 230 * ms}},
		{"reordering", both, reorder, cost{215 * ms, 4, 0, many}},
		{"reordering without timestamps", onlySACK, reorder, cost{215 * ms, 4, 0, many}},
		{"reordering without SACK", noSACK, reorder, cost{215 * ms, 8, 0, many}},
		{"jitter", both, jitter, cost{230 * ms, 3, 0, many}},
		{"jitter without SACK", noSACK, jitter, cost{230 * ms, 8, 0, many}},
		{"a stall", both, stall, cost{720 * ms, 2, seeds, seeds}},
		{"a smaller MTU", both, func(a, _ *host) { soon(a, func() { a.mss = 1400 }) }, cost{220 * ms, 45, 0, 0}},
	} {
		for _, c.h.Congestion = range []string{"bbr", "cubic"} {
			t.Run(c.name+"/"+c.h.Congestion, func(t *testing.T) {
				var got cost
				for seed := range seeds {
					m := transfer(t, seed, size, c.h)
					a, b := m.hosts[0], m.hosts[1]
					c.set(a, b)
					m.run(2 * timeWait)
					got.time, got.needless = got.time+b.eofAt/seeds, got.needless+a.sentBytes-a.lostBytes-size
					got.timeouts, got.undone = got.timeouts+int(a.totals.Timeouts), got.undone+int(a.totals.Undone)
				}
				got.needless /= seeds * 1448
				if got.time > c.most.time || got.needless > c.most.needless || got.timeouts > c.most.timeouts || got.undone > c.most.undone {
					t.Errorf("the cost is %+v, want at most %+v", got, c.most)
				}
			})
		}
	}
}

// A peer takes no acknowledgement from a keep-alive, whose sequence number is old.
func TestKeepAliveDoesNotReplaceAnAck(t *testing.T) {
	c := newPeered(t, 1460)
	c.SetKeepAlive(KeepAlive{true, time.Millisecond, time.Second, 3}, 0)
	c.bytes(0, 10)
	c.tick(c.Deadline())
	if c.next(false, c.now) == nil || c.AckNeed() != AckLater {
		t.Errorf("after a keep-alive the need is %d, want AckLater", c.AckNeed())
	}
}

func TestBackoffEndsWithProgressButStaysForNewBytes(t *testing.T) {
	c := newPeered(t, 1460)
	c.timestamps = false
	c.send(2, 1448)
	for _, step := range []struct {
		timeouts, acked int
		want            time.Duration
	}{{2, 1448, initialRTO}, {3, 2 * 1448, 4 * initialRTO}} {
		for c.totals.Timeouts < uint64(step.timeouts) {
			c.now = c.Deadline()
			c.tick(c.now)
			c.send(1, 0)
		}
		c.ack(step.acked)
		if got := c.Stats().RTO; got != step.want {
			t.Errorf("after %d timeouts and %d bytes the timeout is %v, want %v", step.timeouts, step.acked, got, step.want)
		}
	}
}

// The window is halved for each timeout of a pause, however often the owner calls Next meanwhile.
func TestPauseAtAClosedWindowCountsOnce(t *testing.T) {
	c := newPeered(t, 1460)
	c.send(1, 1448)
	c.receive(&Segment{Ack: 1448, Flags: ACK}, 0, c.now)
	before := c.Stats()
	c.now += int64(before.RTO) * 3 / 2
	c.send(3, 1448)
	c.ack(1448)
	c.send(1, 0)
	if got := c.Stats().Window; got != before.Window/2 {
		t.Errorf("the window is %d, want half of %d", got, before.Window)
	}
}

// A closed connection waits for a peer that answers the probes of its zero window, unless memory is short (RFC 6429).
func TestClosedConnectionYieldsMemory(t *testing.T) {
	for pressure, want := range map[Pressure]State{0: FinWait1, Scarce: Failed} {
		var c Conn
		c.Init(Handshake{MSS: 1000, Congestion: "cubic"}, Options{ReadBuffer: 1000, WriteBuffer: 1000, Pressure: pressure}, new(Shared), 0)
		c.Write(make([]byte, 1000), 0)
		c.Close(0)
		for now := c.Deadline(); now < int64(time.Hour); now = c.Deadline() {
			if c.Tick(now); c.Next(new(Segment), now) {
				c.Receive(&Segment{Flags: ACK}, nil, now)
			}
		}
		if c.State() != want {
			t.Errorf("pressure %d: state %d after an hour, want %d", pressure, c.State(), want)
		}
	}
}

// Only the first ACK of a retransmission tells which transmission has arrived (RFC 3522, section 3.2).
func TestLaterEchoUndoesNoRecovery(t *testing.T) {
	c := newPeered(t, 1460)
	c.send(3, 1448)
	c.now = c.Deadline()
	c.tick(c.now)
	c.send(1, 0)
	c.receive(&Segment{Ack: 1448, Flags: ACK, Window: 1000, HasTimestamps: true, TSEcr: c.timestamp(c.now)}, 0, c.now)
	c.ack(2 * 1448)
	if c.totals.Timeouts != 1 || c.totals.Undone != 0 {
		t.Errorf("%d of %d timeouts were undone, want 0 of 1", c.totals.Undone, c.totals.Timeouts)
	}
}
