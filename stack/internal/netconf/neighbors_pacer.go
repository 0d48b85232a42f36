package netconf

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
)

const (
	repeatBurst = 8 // small, because the bursts of all cores and classes may share one queue
	repeatGap   = 100 * time.Microsecond
)

// A pacer spaces the repeats of ARP requests and neighbor solicitations. If a queue has dropped the
// tail of a burst of requests, it would drop the same tail of each repeat, and those neighbors would
// count as dead. So only repeatBurst repeats are sent together, and the others follow at intervals of
// repeatGap.
//
// The zero value is ready for use. A pacer is not safe for concurrent use.
type pacer struct {
	busyUntil tcpip.MonotonicTime // when all repeats so far would have been sent without a burst
}

// reserve returns how long a repeat that is due now has to wait.
func (p *pacer) reserve(now tcpip.MonotonicTime) time.Duration {
	backlog := max(p.busyUntil.Sub(now), 0) + repeatGap
	p.busyUntil = now.Add(backlog)
	return max(backlog-repeatBurst*repeatGap, 0)
}
