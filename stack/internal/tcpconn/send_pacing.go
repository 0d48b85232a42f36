package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// A pacer spreads packets over time, at the rate that the congestion control has set.
type pacer struct {
	at     int64 // when the next packet is due
	free   int   // bytes that may be sent without pacing
	waits  bool  // a packet waits for that time
	behind bool  // the pacer is the only limit, so what it has missed may be sent later
}

const (
	// A packet has at most the bytes that the rate allows in one quantum. No timer is more exact.
	quantum = time.Millisecond
	// earliness is how long before its time a packet may leave. That spares the timers for gaps of microseconds.
	earliness = quantum / 5
)

// resume lets an initial window go at once, because nothing is in flight (RFC 9002, section 7.7).
func (p *pacer) resume(path *congestion.Path) { p.free = congestion.InitialWindow * path.MSS }

// rest records that something other than the pacer stops the sender.
func (p *pacer) rest() { p.waits, p.behind = false, false }

// packetSize returns the most bytes for the next packet.
func (p *pacer) packetSize(path *congestion.Path) int {
	if path.Rate == 0 {
		return maxPacket
	}
	return max(int(min(path.Rate/int64(time.Second/quantum), maxPacket)), 2*path.MSS, p.free)
}

// allows reports whether a packet may leave. If not, it waits for p.at.
func (p *pacer) allows(path *congestion.Path, now int64) bool {
	p.waits = path.Rate > 0 && p.free == 0 && p.at > now+int64(earliness)
	p.behind = p.behind || p.waits
	return !p.waits
}

// count records that n bytes have left. Timers are late on a busy machine, which would keep the sender
// far below its rate. So the pacer catches up, by an eighth of the round trip or by what the controller allows.
func (p *pacer) count(path *congestion.Path, n int, now int64) {
	free := min(n, p.free)
	if p.free -= free; path.Rate == 0 || n == free {
		return
	}
	if p.behind {
		now -= int64(max(2*quantum, path.MinRTT/8, path.CatchUp))
	}
	p.at = max(p.at, now) + int64(n-free)*int64(time.Second)/path.Rate
}
