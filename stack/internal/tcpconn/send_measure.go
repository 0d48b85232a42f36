package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// An rttEstimate computes the RTT statistics and the retransmission timeout of a path (RFC 6298).
// Its samples come from the host's clock, because TCP timestamps only count milliseconds.
type rttEstimate struct {
	variation time.Duration // RTTVAR
	minAt     int64         // when path.MinRTT was measured
	backoff   uint8         // how many times the timeout is doubled
	kept      uint8         // largest backoff since the last sample; see progress
}

const (
	initialRTO = time.Second
	maxRTO     = 2 * time.Minute
	// ackDelay is how long a peer may delay an ACK. As on Linux, the RTO exceeds the SRTT by at
	// least this much, because RTTVAR becomes very small when every ACK gives a sample.
	ackDelay = 200 * time.Millisecond
	// minRTTLife is the age at which a larger sample may replace the minimum RTT.
	minRTTLife = 5 * time.Minute
)

// init initializes the estimate with the RTT of the handshake, or 0 if that is unknown. The
// handshake's RTT is inexact, so the first sample replaces it.
func (e *rttEstimate) init(p *congestion.Path, rtt time.Duration) {
	p.RTO = initialRTO
	if rtt > 0 {
		e.set(p, rtt, rtt/2)
	}
}

func (e *rttEstimate) set(p *congestion.Path, srtt, variation time.Duration) {
	p.SRTT = srtt
	e.variation = variation
	p.RTO = min(srtt+max(4*variation, ackDelay), maxRTO)
}

// add updates the estimate with a sample, and resets the backoff.
func (e *rttEstimate) add(p *congestion.Path, rtt time.Duration, now int64) {
	if p.MinRTT == 0 {
		e.set(p, rtt, rtt/2)
	} else {
		e.set(p, p.SRTT+(rtt-p.SRTT)/8, e.variation+((rtt-p.SRTT).Abs()-e.variation)/4)
	}
	if p.MinRTT == 0 || rtt <= p.MinRTT || now-e.minAt > int64(minRTTLife) {
		p.MinRTT = rtt
		e.minAt = now
	}
	e.backoff = 0
	e.kept = 0
}

// progress adjusts the backoff when data is acknowledged after a timeout without giving a sample.
// The backoff is suspended for the rest of the recovery: without timestamps a recovery has no
// samples, so each further loss would double the timeout. Once the sender has recovered, the
// backoff applies again to new data (Karn's algorithm).
func (e *rttEstimate) progress(recovered bool) {
	e.kept = max(e.kept, e.backoff)
	e.backoff = 0
	if recovered {
		e.backoff = e.kept
	}
}

// timeout returns the retransmission timeout, including the backoff.
func (e *rttEstimate) timeout(p *congestion.Path) time.Duration {
	return min(p.RTO<<min(e.backoff, 10), maxRTO)
}

// deliveryRate measures how fast bytes reach the peer (draft-cheng-iccrg-delivery-rate-estimation).
type deliveryRate struct {
	deliveryState
	appLimitedUntil int64 // samples are application-limited until bytes exceeds this value
	roundEnd        int64 // the round ends with the ACK of a packet sent after bytes reached this value
	last            int64 // the latest sample, in bytes per second
}

// A deliveryState is the snapshot that a packet's record keeps for its rate sample.
type deliveryState struct {
	bytes      int64 // total bytes delivered
	at         int64 // when the latest of these bytes were delivered
	sentAt     int64 // when the latest of these bytes were sent
	appLimited bool
}

// begin starts a new sampling interval. Call it before sending a packet while nothing is in flight.
func (r *deliveryRate) begin(now int64) {
	r.at = now
	r.sentAt = now
}

// markAppLimited marks the samples as application-limited until the data in flight is delivered.
func (r *deliveryRate) markAppLimited(inFlight int) {
	r.appLimitedUntil = r.bytes + int64(inFlight)
	r.appLimited = true
}

// sample counts the bytes that a delivers. It then sets a.Rate, a.AppLimited and a.NewRound from
// newest, the most recently sent record that a delivers, unless newest is empty.
func (r *deliveryRate) sample(a *congestion.Ack, newest *record, minRTT time.Duration) {
	r.bytes += int64(a.Delivered)
	r.at = a.Now
	r.appLimited = r.appLimited && r.bytes <= r.appLimitedUntil
	if newest.size == 0 {
		return
	}
	before := &newest.before
	r.sentAt = newest.sentAt
	a.AppLimited = before.appLimited
	if before.bytes >= r.roundEnd {
		r.roundEnd = r.bytes
		a.NewRound = true
	}
	// Use the longer of the ACK interval and the send interval, because compressed ACKs may arrive
	// faster than the data was sent.
	took := max(a.Now-before.at, newest.sentAt-before.sentAt)
	if took > 0 && took >= int64(minRTT) {
		a.Rate = min(r.bytes-before.bytes, 1<<32) * int64(time.Second) / took
		r.last = a.Rate
	}
}
