package tcpconn

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// forEachTransfer runs a test on transfers of 2 MiB with each congestion control, with and without SACK. a is the sender.
func forEachTransfer(t *testing.T, test func(t *testing.T, a *host)) {
	for _, name := range congestion.Names {
		for _, sack := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/SACK=%t", name, sack), func(t *testing.T) {
				test(t, transfer(t, 1, 2<<20, Handshake{SACK: sack, Timestamps: true, Congestion: name}).hosts[0])
			})
		}
	}
}

// RFC 4821, sections 7.7 and 7.6.2: the search finds the MTU of a black hole, and its lost probes cause no recovery.
func TestBlackHoleIsMeasured(t *testing.T) {
	for mss, timeouts := range map[int]uint64{1459: 3, 1380: 3, 700: 4} {
		t.Run(fmt.Sprint(mss), func(t *testing.T) {
			forEachTransfer(t, func(t *testing.T, a *host) {
				a.link.mss, a.silent, a.rate, a.toWrite = mss, true, 6e6/8, 4<<20 // so that the transfer outlasts the search
				a.m.run(2 * timeWait)
				if want := mss - timestampsLen; a.MSS() > want || a.MSS() <= want-searchPrecision {
					t.Errorf("the MSS is %d, want %d or a little less", a.MSS(), want)
				}
				if a.totals.Timeouts != timeouts || a.totals.Recoveries != 0 {
					t.Errorf("%d timeouts and %d recoveries, want %d and 0", a.totals.Timeouts, a.totals.Recoveries, timeouts)
				}
			})
		})
	}
}

func TestOutageLeavesNoSmallSegments(t *testing.T) {
	forEachTransfer(t, func(t *testing.T, a *host) {
		a.m.after(40*time.Millisecond, func() { a.downUntil = a.m.now + int64(20*time.Second) })
		a.m.after(20*time.Second, func() { a.must(a.MSS() == 500, "the MSS has fallen") })
		var first, last time.Duration // when small segments got through
		a.drops = func(s *Segment) bool {
			if s.Len == 500 {
				first, last = cmp.Or(first, a.m.elapsed()), a.m.elapsed()
			}
			return false
		}
		a.m.run(2 * timeWait)
		if a.MSS() != 1448 || last-first > 500*time.Millisecond {
			t.Errorf("the MSS is %d, after %v of small segments", a.MSS(), last-first)
		}
	})
}

// The SACKs of short messages cause retransmissions of a long one, each of which restarts the timer.
func TestBlackHoleIsFoundWithoutATimeout(t *testing.T) {
	m := transfer(t, 1, 0, Handshake{SACK: true, Timestamps: true, Congestion: "bbr"})
	a := m.hosts[0]
	a.link.mss, a.silent = 1200, true
	a.write(1448, m.now)
	a.next(false, m.now) // it is lost
	a.toWrite, a.writeSize, a.writePause = 2000, 10, 20*time.Millisecond
	m.after(2*time.Second, func() {
		a.must(a.toWrite > 0 && a.Acked() > 0 && a.totals.Timeouts == 0, "the long message has arrived")
	})
	m.run(2 * timeWait)
}

// RFC 4821, section 7.3: a path that has widened is found after ten minutes, and not probed before.
func TestSearchIsRepeated(t *testing.T) {
	m := transfer(t, 1, 4<<20, Handshake{SACK: true, Timestamps: true, Congestion: "cubic"})
	a := m.hosts[0]
	a.link.mss, a.silent, a.writeSize, a.writePause = 1300, true, 20_000, 4*time.Second
	m.after(time.Minute, func() { a.link.mss = 0 })
	m.after(searchInterval, func() { a.must(a.MSS() > 1280 && a.MSS() <= 1288, "the first search has ended") })
	m.after(searchInterval+time.Minute, func() { a.must(a.MSS() == 1448, "the MSS has risen") })
	m.run(time.Hour)
}

// RFC 1191, section 6.3: a reported MTU that has expired, and still holds, costs one segment.
func TestExpiredMTUCostsOneProbe(t *testing.T) {
	forEachTransfer(t, func(t *testing.T, a *host) {
		a.link.mss = 1300
		a.SetPathMSS(1300)
		a.m.after(50*time.Millisecond, func() { a.SetPathMSS(9000) })
		a.m.run(2 * timeWait)
		if a.MSS() != 1288 || a.lostBytes != 1448 || a.totals.Recoveries+a.totals.Timeouts != 0 {
			t.Errorf("the MSS is %d, %d bytes were lost: %+v", a.MSS(), a.lostBytes, a.totals.Totals)
		}
	})
}

// RFC 8899, section 5.1.2: after an outage, a short write is the first probe. Its loss does not
// keep the MSS below its size.
func TestOneLostProbeProvesNothing(t *testing.T) {
	m := transfer(t, 1, 1448, Handshake{SACK: true, Timestamps: true, Congestion: "cubic"})
	a := m.hosts[0]
	a.downUntil = m.now + int64(20*time.Second)
	lost := 0
	a.drops = func(s *Segment) bool {
		if s.IsMTUProbe && lost == 0 {
			lost = s.Len
			return true
		}
		return false
	}
	a.toWrite, a.writeSize, a.writePause = 20_000, 1448, time.Minute
	m.after(30*time.Second, func() { a.writeSize = 600 })
	m.after(90*time.Second, func() { a.writeSize = 5000 })
	m.run(time.Hour)
	if lost == 0 || lost > 600 || a.MSS() != 1448 {
		t.Errorf("after a lost probe of %d bytes the MSS is %d, want a short probe and 1448", lost, a.MSS())
	}
}
