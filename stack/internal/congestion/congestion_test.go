package congestion

import (
	"math/rand/v2"
	"testing"
	"time"
)

const mss = 1000

// A sender drives a controller by hand, on a path with a round trip of 100 ms.
type sender struct {
	Path
	c   Controller
	now int64
}

func newSender(name string, segments int) *sender {
	s := &sender{Path: Path{MSS: mss, Window: segments * mss, SRTT: 100 * time.Millisecond, RTO: time.Second}}
	s.c = new(Memory).New(name, &s.Path, 1, 0)
	return s
}

// rounds delivers n full windows, segment by segment.
func (s *sender) rounds(n int, rtt time.Duration) {
	for range n {
		acks := s.Window / mss
		for i := range acks {
			s.now += int64(rtt) / int64(acks)
			s.Peak = s.Window
			s.c.Acked(&s.Path, Ack{Now: s.now, Delivered: mss, Advanced: true, RTT: rtt, NewRound: i == 0})
		}
	}
}

func (s *sender) change(events ...Event) {
	for _, e := range events {
		s.c.Changed(&s.Path, e, s.now)
	}
}

func TestWindows(t *testing.T) {
	const rtt = 100 * time.Millisecond
	lose := func(s *sender) { s.change(Loss, Recovered) }
	after := func(n int, rtt time.Duration, events ...Event) func(*sender) {
		return func(s *sender) { s.change(events...); s.rounds(n, rtt) }
	}
	idle := func(d time.Duration) func(*sender) {
		return func(s *sender) { s.c.Resumed(&s.Path, d, int64(d)) }
	}
	for _, tt := range []struct {
		name, controller string
		from             int // segments
		do               func(*sender)
		want             int // segments, within 1 %
		phase            string
	}{
		{"slow start doubles", "reno", 0, after(3, rtt), 80, "slow-start"},
		{"a loss halves", "reno", 100, lose, 50, "congestion-avoidance"},
		{"two segments stay", "reno", 2, lose, 2, "congestion-avoidance"},
		{"a segment each round", "reno", 200, after(50, rtt, Loss, Recovered), 150, "congestion-avoidance"},
		{"a timeout leaves one", "reno", 100, after(0, rtt, Timeout), 1, "timeout"},
		{"one congestion counts once", "reno", 256, after(8, rtt, Loss, Timeout, Timeout, Recovered), 129, "congestion-avoidance"},
		{"undo", "reno", 100, after(1, rtt, Loss, Timeout, Undone), 200, "slow-start"},
		{"late undo", "cubic", 100, after(1, rtt, Loss, Recovered, Undone), 200, "slow-start"},
		{"a short pause", "cubic", 100, idle(time.Second), 100, "slow-start"},
		{"idle for two RTOs", "cubic", 100, idle(2 * time.Second), 25, "slow-start"},
		{"idle for an hour", "cubic", 100, idle(time.Hour), 10, "slow-start"},

		// K = ∛(0.3·1000/0.4) s = 9.1 s
		{"β", "cubic", 1000, lose, 700, "congestion-avoidance"},
		{"concave", "cubic", 1000, after(41, rtt, Loss, Recovered), 950, "congestion-avoidance"},
		{"plateau", "cubic", 1000, after(91, rtt, Loss, Recovered), 1000, "congestion-avoidance"},
		{"convex", "cubic", 1000, after(191, rtt, Loss, Recovered), 1400, "congestion-avoidance"},
		// W_max = 0.85·700, K = 6.4 s
		{"fast convergence", "cubic", 1000, after(64, rtt, Loss, Recovered, Loss, Recovered), 595, "congestion-avoidance"},
		// 57 rounds with α = 9/17 up to the old window, then α = 1
		{"Reno-friendly", "cubic", 100, after(157, time.Microsecond, Loss, Recovered), 199, "congestion-avoidance"},
		{"an unused window stops the curve", "cubic", 1000, func(s *sender) {
			after(20, rtt, Loss, Recovered)(s)
			s.now, s.Peak = s.now+int64(time.Minute), mss
			s.c.Acked(&s.Path, Ack{Now: s.now, Delivered: mss})
			s.rounds(21, rtt)
		}, 950, "congestion-avoidance"},

		// 200 + 7 + 193/4 = 255 segments after the round with the longer time, then a quarter more in each.
		{"HyStart++ ignores 12 %", "cubic", 100, func(s *sender) { s.rounds(1, rtt); s.rounds(1, rtt*112/100) }, 400, "slow-start"},
		{"HyStart++ slows down", "cubic", 100, func(s *sender) { s.rounds(1, rtt); s.rounds(1, rtt*113/100) }, 255, "conservative-slow-start"},
		{"HyStart++ ends", "cubic", 100, func(s *sender) { s.rounds(1, rtt); s.rounds(6, 2*rtt) }, 623, "congestion-avoidance"},
		{"HyStart++ resumes", "cubic", 100, func(s *sender) { s.rounds(1, rtt); s.rounds(1, 2*rtt); s.rounds(1, rtt) }, 505, "slow-start"},

		{"a loss changes nothing", "bbr", 100, lose, 100, "startup"},
		{"a timeout leaves one", "bbr", 100, after(0, rtt, Timeout), 1, "startup"},
		{"the window returns", "bbr", 100, after(0, rtt, Timeout, Timeout, Recovered), 100, "startup"},
	} {
		s := newSender(tt.controller, tt.from)
		tt.do(s)
		if d := s.Window - tt.want*mss; max(d, -d) > tt.want*mss/100 || s.c.Phase() != tt.phase {
			t.Errorf("%s, %s: %d bytes in %s, want %d in %s", tt.controller, tt.name, s.Window, s.c.Phase(), tt.want*mss, tt.phase)
		}
	}
}

// The cases are like the examples of RFC 6937, 3.1: of 20 segments the first are lost, and the others arrive.
func TestProportionalRateReduction(t *testing.T) {
	for _, tt := range []struct {
		lost int
		safe bool
		want string // segments sent for each acknowledgement
	}{
		{1, false, "1001010101010100111"},
		{15, false, "11111"},
		{15, true, "12222"},
	} {
		s := newSender("reno", 20)
		s.InFlight = (20 - tt.lost) * mss
		s.change(Loss)
		got := ""
		for a := (Ack{Delivered: mss, Lost: tt.lost * mss, Advanced: tt.safe}); len(got) < 20-tt.lost; a.Lost = 0 {
			s.InFlight -= mss
			s.c.Acked(&s.Path, a)
			n := (s.Window - s.InFlight) / mss
			s.InFlight, s.Sent = s.InFlight+n*mss, s.Sent+int64(n*mss)
			got += string(rune('0' + n))
		}
		if got != tt.want {
			t.Errorf("%d lost, safe %v: sent %s, want %s", tt.lost, tt.safe, got, tt.want)
		}
	}
}

func TestPacingOfAWindow(t *testing.T) {
	s := newSender("reno", 100)
	first := s.Rate
	s.change(Loss, Recovered)
	second := s.Rate
	s.SRTT = 900 * time.Microsecond
	s.c.Acked(&s.Path, Ack{Delivered: 1})
	if first != 2e6 || second != 600e3 || s.Rate != 0 {
		t.Errorf("rates %d, %d, %d: want 2 windows a round trip, then 1.2, then no pacing", first, second, s.Rate)
	}
}

func TestAnEchoChangesNothing(t *testing.T) {
	for _, name := range Names {
		s := newSender(name, 0)
		s.Peak = 64
		rate := s.Rate
		allocs := testing.AllocsPerRun(1000, func() {
			s.c.Resumed(&s.Path, s.SRTT, s.now)
			s.now += int64(s.SRTT)
			s.c.Acked(&s.Path, Ack{Now: s.now, Delivered: 64, RTT: s.SRTT, NewRound: true, Rate: 640, AppLimited: true})
		})
		if allocs != 0 || s.Window != InitialWindow*mss || s.Rate != rate {
			t.Errorf("%s: %v allocations and %+v, want none, the initial window and the rate %d", name, allocs, s.Path, rate)
		}
	}
}

// Inputs of every magnitude find overflows and divisions by zero.
func TestLimitsStayInBounds(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		upTo := func(bits int) int64 { return r.Int64N(1<<r.IntN(bits+1) + 1) }
		s := &sender{Path: Path{MSS: 1 + int(upTo(16))}}
		s.c = new(Memory).New(Names[seed%3], &s.Path, uint32(seed), 0)
		for range 1000 {
			s.now += upTo(45)
			s.InFlight, s.Peak, s.Sent = int(upTo(30)), s.Window>>r.IntN(2), s.Sent+upTo(30)
			s.SRTT, s.RTO = time.Duration(upTo(37)), time.Duration(upTo(37))
			switch n := r.IntN(100); {
			case n <= int(Undone):
				s.change(Event(n))
			case n < 10:
				s.c.Resumed(&s.Path, time.Duration(upTo(45)), s.now)
			default:
				s.c.Acked(&s.Path, Ack{Now: s.now, Delivered: int(upTo(30)), Lost: int(upTo(30)) * (n / 95), Advanced: n%2 == 0,
					RTT: time.Duration(upTo(37)), NewRound: n%3 == 0, Rate: upTo(62), AppLimited: n%5 == 0})
			}
			if s.Window < s.MSS || s.Window > maxWindow || s.Threshold < 2*s.MSS || s.Rate < 0 {
				t.Fatalf("seed %d: %+v", seed, s.Path)
			}
		}
	}
}

func TestUnknownName(t *testing.T) {
	if p := (Path{MSS: mss}); new(Memory).New("vegas", &p, 0, 0) != nil || p != (Path{MSS: mss}) {
		t.Errorf("New has returned a controller, or changed the path to %+v", p)
	}
}
