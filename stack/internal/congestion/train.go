package congestion

import "time"

// A train estimates the bottleneck's capacity from the initial window that a sender sends back to
// back after an idle period. The bottleneck spreads these segments out, so their last ACK arrives
// later than MinRTT, and the delay reveals the capacity. A slow writer or competing traffic lowers
// the estimate.
type train struct {
	sentAt   int64 // when the train began
	left     int   // bytes of the train that are not delivered yet
	capacity int64 // in bytes per second, or 0 if unknown
}

func (t *train) begin(p *Path, now int64) {
	t.sentAt = now
	t.left = InitialWindow * p.MSS
}

func (t *train) acked(p *Path, a *Ack) {
	if t.left <= 0 {
		return
	}
	t.left -= a.Delivered
	if t.left <= 0 {
		t.measure(p, a.Now)
	}
}

// measure updates the capacity when the whole train has been delivered.
func (t *train) measure(p *Path, now int64) {
	if p.MinRTT == 0 {
		return
	}
	spread := max(time.Duration(now-t.sentAt)-p.MinRTT, time.Microsecond)
	// MinRTT may already include the transmission time of two segments.
	sample := p.segments(InitialWindow-2) * int64(time.Second) / int64(spread)
	// A single late ACK proves little, so the estimate falls by at most half.
	t.capacity = max(min(sample, maxRate), t.capacity/2)
}
