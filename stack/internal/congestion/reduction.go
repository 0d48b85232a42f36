package congestion

// reduction implements Proportional Rate Reduction for one fast recovery (RFC 6937, as revised by
// RFC 9937). It brings the bytes in flight down to the threshold within one RTT, with neither a
// pause nor a burst.
type reduction struct {
	sentBefore int64 // Path.Sent when the recovery began
	delivered  int64 // bytes delivered since the recovery began (prr_delivered)
	flight     int64 // bytes in flight before the ACK that began the recovery (RecoverFS)
}

// allowance returns how many bytes may be sent in response to a.
func (r *reduction) allowance(p *Path, a Ack) int64 {
	mss := int64(p.MSS)
	sent := p.Sent - r.sentBefore
	delivered := int64(a.Delivered)
	if r.flight == 0 {
		r.flight = max(int64(p.InFlight)+delivered+int64(a.Lost), 1)
	}
	r.delivered += delivered
	var n int64
	if room := int64(p.Threshold - p.InFlight); room < 0 {
		n = (r.delivered*int64(p.Threshold)+r.flight-1)/r.flight - sent
	} else {
		n = max(r.delivered-sent, delivered)
		if a.Advanced && a.Lost == 0 { // retransmissions are arriving, so slow start is safe
			n += mss
		}
		n = min(n, room)
	}
	if sent == 0 {
		return max(n, mss) // the first retransmission never waits
	}
	return max(n, 0)
}
