package congestion

import "time"

// A train is the initial window that a sender sends at once after a pause. The bottleneck spreads it out, so the time that
// its ACKs take beyond MinRTT shows the bottleneck's capacity. A slow writer or other traffic makes that estimate lower.
type train struct {
	sentAt   int64
	left     int   // bytes that are not delivered yet
	capacity int64 // in bytes a second; 0: unknown
}

func (t *train) begin(p *Path, now int64) { t.sentAt, t.left = now, InitialWindow*p.MSS }

func (t *train) acked(p *Path, a *Ack) {
	if t.left <= 0 {
		return
	}
	if t.left -= a.Delivered; t.left <= 0 {
		t.measure(p, a.Now)
	}
}

func (t *train) measure(p *Path, now int64) {
	if p.MinRTT == 0 {
		return
	}
	spread := max(time.Duration(now-t.sentAt)-p.MinRTT, time.Microsecond)
	sample := p.segments(InitialWindow-2) * int64(time.Second) / int64(spread) // MinRTT may include two segments
	t.capacity = max(min(sample, maxRate), t.capacity/2)                       // one late ACK says little
}
