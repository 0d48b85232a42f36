package tcpconn

import (
	"container/heap"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A bottleneck is a model in which several senders share one queue.
type bottleneck struct {
	*model
	mbits   int64
	rtt     time.Duration // without the queue
	queue   int           // in frames
	senders []*host
	transmitter

	// runs returns the first time, from t on, at which the senders have a CPU. If it is nil, they always have one.
	runs func(t time.Duration) time.Duration
}

// periodic returns a schedule that is open for some time at the start of each period.
func periodic(open, period time.Duration) func(time.Duration) time.Duration {
	return func(t time.Duration) time.Duration {
		if t%period <= open {
			return t
		}
		return t - t%period + period
	}
}

// add connects another sender, which writes size bytes.
func (b *bottleneck) add(congestion string, size int) *host {
	h := Handshake{
		SendNext: b.Uint32(), SendWindow: 1<<16 - 1, ReceiveWindow: 1<<16 - 1, SendScale: 7, ReceiveScale: 7, MSS: 1460,
		SACK: true, Timestamps: true, ClockZero: 1, RTT: b.rtt, Congestion: congestion,
	}
	o := Options{ReadBuffer: 4 << 20, WriteBuffer: 4 << 20}
	b.connect(h, h, [2]Options{o, o})
	s, r := b.hosts[0], b.hosts[1]
	s.rate, s.link.queue, s.delay, s.toWrite, s.closesLast = b.mbits*1e6/8, b.queue, b.rtt/2, size, true
	r.delay, r.ackDelay, r.arrival, r.closesLast = b.rtt/2, 40*time.Millisecond, b.runs, true
	b.senders, s.transmitter = append(b.senders, s), &b.transmitter
	s.turn()
	return s
}

// step runs the next event or timer.
func (b *bottleneck) step() {
	var first *host
	at := int64(Never)
	for _, s := range b.senders {
		wakeAt := s.wakeAt
		if b.runs != nil && wakeAt != Never {
			wakeAt = b.start + int64(b.runs(time.Duration(wakeAt-b.start)))
		}
		if wakeAt < at {
			first, at = s, wakeAt
		}
		if s.peer.wakeAt < at {
			first, at = s.peer, s.peer.wakeAt
		}
	}
	if len(b.events) > 0 && b.events[0].at <= at {
		e := heap.Pop(&b.events).(*event)
		b.now = e.at
		e.do()
		return
	}
	b.now, first.wakeAt = at, Never
	first.tick(b.now)
	first.turn()
}

// pass lets some time pass. It returns the throughput of each sender in Mbit/s, and the mean delay of the queue.
func (b *bottleneck) pass(d time.Duration) (mbits []float64, queued time.Duration) {
	for _, s := range b.senders {
		mbits = append(mbits, float64(s.peer.read.at))
	}
	const samples = 100
	for range samples {
		due := false
		for b.after(d/samples, func() { due = true }); !due; {
			b.step()
		}
		queued += time.Duration(max(b.busyUntil-b.now, 0)) / samples
	}
	for i, s := range b.senders {
		mbits[i] = (float64(s.peer.read.at) - mbits[i]) * 8e-6 / d.Seconds()
	}
	return mbits, queued
}

// respond lets a sender write size bytes, and waits for their ACK. It returns the time from a request to their arrival.
func (b *bottleneck) respond(s *host, size int) time.Duration {
	start := b.elapsed()
	s.toWrite = size
	for s.turn(); s.peer.read.at < s.written; {
		b.step()
	}
	took := b.rtt/2 + b.elapsed() - start
	for s.Unacked() > 0 {
		b.step()
	}
	return took
}

const endless = 1 << 30 // bytes

// BBR must not take the rate of its own late pacer for the path's bandwidth.
func TestBBRCatchesUpWithLateTimers(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ rtt, runs, period time.Duration }{
		{2 * ms, 0, 15 * ms},
		{40 * ms, 0, 15 * ms},
		{100 * ms, 50 * ms, 100 * ms},
	} {
		b := bottleneck{model: newModel(t, 1), mbits: 10, rtt: c.rtt, queue: 200, runs: periodic(c.runs, c.period)}
		b.add("bbr", endless)
		b.pass(3 * time.Second)
		if mbits, _ := b.pass(5 * time.Second); mbits[0] < 9 {
			t.Errorf("RTT %v, a CPU for %v of each %v: %.1f of 10 Mbit/s, want 9", c.rtt, c.runs, c.period, mbits[0])
		}
	}
}

// Each stream takes the queue of the earlier ones for the path's RTT, until they drain it together in ProbeRTT
// (draft-cardwell-iccrg-bbr-congestion-control-00, section 4.3.5).
func TestBBRStreamsDrainADeepQueue(t *testing.T) {
	testenv.FullOnly(t, "five streams for 90 s")
	b := bottleneck{model: newModel(t, 1), mbits: 10, rtt: 40 * time.Millisecond, queue: 1000}
	for range 5 {
		b.add("bbr", endless)
		b.pass(1700 * time.Millisecond)
	}
	b.pass(80 * time.Second)
	if mbits, queued := b.pass(10 * time.Second); queued > 120*time.Millisecond || slices.Min(mbits) < 1.6 {
		t.Errorf("%.1f Mbit/s with a queue of %v, want a fifth of 10 Mbit/s each and at most 120 ms", mbits, queued)
	}
}

func TestBBRWithLossAndAggregatedAcks(t *testing.T) {
	for loss, want := range map[float64]float64{0.05: 8.5, 0.1: 7} {
		b := bottleneck{model: newModel(t, 1), mbits: 10, rtt: 20 * time.Millisecond, queue: 200}
		s := b.add("bbr", endless)
		s.loss, s.peer.arrival = loss, periodic(0, 40*time.Millisecond)
		if mbits, _ := b.pass(10 * time.Second); mbits[0] < want {
			t.Errorf("a loss rate of %v: %.1f of 10 Mbit/s, want %.1f", loss, mbits[0], want)
		}
	}
}

// A response that fits the window takes one RTT and its time on the link. It does not overflow a short queue.
func TestPacingDoesNotDelayAResponse(t *testing.T) {
	for _, c := range []struct {
		mbits       int64
		queue, size int
	}{{1000, 8000, 100e3}, {1000, 8000, 1e6}, {100, 20, 100e3}} {
		b := bottleneck{model: newModel(t, 1), mbits: c.mbits, rtt: 100 * time.Millisecond, queue: c.queue}
		s := b.add("cubic", 0)
		b.respond(s, c.size)
		want := b.rtt + time.Duration(c.size)*8*time.Microsecond/time.Duration(c.mbits)
		for range 3 {
			if took := b.respond(s, c.size); took > want*102/100 || s.lostBytes > 0 {
				t.Errorf("%+v: a response took %v with %d bytes lost, want %v and none", c, took, s.lostBytes, want)
			}
		}
	}
}

// The ACKs that have waited for a stopped process give RTT samples as long as its pause.
func TestPacingAfterAStall(t *testing.T) {
	const runs, period = 3 * time.Second, 33 * time.Second
	b := bottleneck{model: newModel(t, 1), mbits: 20, rtt: 100 * time.Millisecond, queue: 100, runs: periodic(runs, period)}
	b.add("cubic", endless)
	b.pass(period)
	if mbits, _ := b.pass(time.Second); mbits[0] < 16 {
		t.Errorf("%.1f of 20 Mbit/s in the second after the stall, want 16", mbits[0])
	}
}
