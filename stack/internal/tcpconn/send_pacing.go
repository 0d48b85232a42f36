package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// A pacer spreads packets over time, at the rate that the congestion control has set.
type pacer struct {
	at     int64 // when the next packet is due
	free   int   // bytes that may be sent without pacing
	waits  bool  // a packet is waiting until at
	behind bool  // only the pacer limits the sender, so it may catch up after a late timer
}

const (
	// sendQuantum limits a packet to the data that the pacing rate allows in this time. Timers are
	// no more precise than that.
	sendQuantum = time.Millisecond
	// earliness is how long before its due time a packet may be sent. It avoids arming timers for
	// gaps of microseconds.
	earliness = sendQuantum / 5
)

// resume allows a burst of one initial window, because nothing is in flight (RFC 9002,
// section 7.7).
func (p *pacer) resume(path *congestion.Path) { p.free = congestion.InitialWindow * path.MSS }

// rest records that something other than the pacer stops the sender.
func (p *pacer) rest() {
	p.waits = false
	p.behind = false
}

// packetSize returns the maximum size of the next packet, in bytes.
func (p *pacer) packetSize(path *congestion.Path) int {
	if path.Rate == 0 {
		return maxPacket
	}
	return max(int(min(path.Rate/int64(time.Second/sendQuantum), maxPacket)), 2*path.MSS, p.free)
}

// allows reports whether a packet may be sent now. If not, it records that a packet is waiting.
func (p *pacer) allows(path *congestion.Path, now int64) bool {
	p.waits = path.Rate > 0 && p.free == 0 && p.at > now+int64(earliness)
	p.behind = p.behind || p.waits
	return !p.waits
}

// count records that n bytes were sent, and computes when the next packet is due. Timers are late
// on a busy machine, which would keep the sender far below its rate. The pacer therefore catches
// up, by at most an eighth of the RTT, or by more if the controller allows it.
func (p *pacer) count(path *congestion.Path, n int, now int64) {
	free := min(n, p.free)
	p.free -= free
	if path.Rate == 0 || n == free {
		return
	}
	if p.behind {
		now -= int64(max(2*sendQuantum, path.MinRTT/8, path.CatchUp))
	}
	p.at = max(p.at, now) + int64(n-free)*int64(time.Second)/path.Rate
}
