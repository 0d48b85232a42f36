package overload

import (
	"math/rand/v2"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A model is a core that follows its Policy and its Share, with a program, a device and a flood.
// Each step takes a fixed time. Its 64 clients send their next request once they have a response.
type model struct {
	Policy
	share  Share
	served uint64
	clock  int64

	kind     Kind  // of the flood; Wanted means SYNs for a listener
	interval int64 // between the packets of the flood
	nextAt   int64 // when the next packet of the flood arrives

	responseTime, replyTime int64 // what a request and an answered packet of the flood take

	ring    []bool // true for a request
	pending int    // the requests that the program has
	syns    int    // the SYNs that wait

	responses, replies int
}

const (
	frameTime = 100 // what any frame takes, in ns
	ringSize  = 512
)

// arrive adds the packets of the flood that are due. A full ring drops only the flood.
func (m *model) arrive() {
	for ; m.nextAt <= m.clock; m.nextAt += m.interval {
		if len(m.ring) < ringSize {
			m.ring = append(m.ring, false)
		}
	}
}

func (m *model) reply() {
	m.clock += m.replyTime
	m.replies++
}

func (m *model) turn() Next {
	m.arrive()
	m.Begin(m.clock, false)
	m.share.Begin(m.clock, m.served)
	t := Turn{Frames: min(len(m.ring), 64), Lossy: true}
	for _, isRequest := range m.ring[:t.Frames] {
		m.clock += frameTime
		switch {
		case isRequest:
			t.Served++
		case m.kind != Wanted && !m.share.Sheds(m.kind):
			m.share.Charge(m.kind, m.replyTime)
			m.reply()
		case m.kind == Wanted && HasRoomForSYN(m.syns, m.syns):
			m.syns++
		}
	}
	m.ring = m.ring[t.Frames:]
	m.pending += t.Served
	t.LeftFrames = t.Frames == 64
	for range min(m.syns, m.SYNQuota(t.LeftFrames, m.syns)) {
		m.syns--
		t.SYNs++
		m.reply()
	}
	t.LeftSYNs = m.syns > 0
	t.Requests = m.pending > 0
	m.served += uint64(t.Served)
	if t.LeftFrames {
		m.share.FallBehind()
	}
	next := m.End(t)
	if m.AwaitsPause() {
		m.Pause(m.clock)
	}
	return next
}

func (m *model) runUntil(end int64) {
	for m.clock < end {
		if m.turn() == Receive {
			continue
		}
		m.Waits()
		m.clock += int64(m.pending) * m.responseTime
		m.arrive()
		for ; m.pending > 0; m.pending-- {
			m.responses++
			m.ring = append(m.ring, true)
		}
	}
}

func TestNoFloodStopsTheProgram(t *testing.T) {
	const warmUp, duration = 100 * ms, 200 * ms
	for seed := range uint64(testenv.Size(20, 60, 10_000)) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := &model{
			pending:      64,
			kind:         Kind(r.IntN(6)), // the slow kinds all behave alike
			interval:     50 << r.IntN(8), // the first is more than the core can even drop
			responseTime: µs << r.IntN(8),
			replyTime:    µs << r.IntN(5),
		}
		m.share.spare.spent = maxSaved
		m.runUntil(warmUp)
		m.responses, m.replies = 0, 0
		began := m.clock
		m.runUntil(began + duration)
		elapsed := m.clock - began

		share := float64(int64(m.responses)*m.responseTime) / float64(elapsed)
		wantShare := 0.02
		if m.kind != Wanted && m.interval > 10*frameTime {
			wantShare = 0.7 // of the other four fifths, receiving the requests takes up to a tenth
		}
		// Slow packets may take a fifth of the time. A SYN must get a reply in 20 µs of the
		// program's time, up to 128 for a round of 64 responses.
		repliesAreRight := int64(m.replies)*m.replyTime <= elapsed/5+maxDebt
		if m.kind == Wanted {
			repliesAreRight = int64(m.replies) >= int64(m.responses-64)*min(m.responseTime, 2*20*µs)/(21*µs)
		}
		if share < wantShare || !repliesAreRight {
			t.Errorf("seed %d: kind %d every %d ns, responses of %d ns, replies of %d ns: the program has %.2f of %d ms, and there are %d replies",
				seed, m.kind, m.interval, m.responseTime, m.replyTime, share, elapsed/ms, m.replies)
		}
	}
}
