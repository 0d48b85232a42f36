package load

import (
	"fmt"
	"math"
	"time"
)

// silenceLimit is the silence of a TCP connection at the end of a run that makes the run fail.
const silenceLimit = 5 * time.Second

// recordUnanswered adds the age of each outstanding request to the latencies. TCP loses no request,
// so the age is a lower bound of its latency.
func (g *generator) recordUnanswered() {
	for _, c := range g.conns {
		if len(c.missing) > 0 {
			g.latencies.add(c.queued + g.now - c.since)
		}
	}
}

// recordUnsent adds to the latencies how long the requests that were due before end, but were not
// sent, have waited for an idle connection.
func (g *generator) recordUnsent(end time.Duration) {
	if g.cfg.Rate == 0 {
		return
	}
	waitedUntil := g.now
	if len(g.idle) > 0 {
		waitedUntil = g.idle[0].since
	}
	unsent := math.Ceil(float64(end)*g.rate/float64(time.Second)-g.phase) - float64(g.result.Requests)
	g.latencies.addSeries(waitedUntil-g.nextDue(), g.rate, unsent)
}

// checkSilence returns an error if a connection that owes a response has been silent for too long.
func checkSilence(loops []*generator) error {
	var silent, all int
	for _, g := range loops {
		all += len(g.conns)
		for _, c := range g.conns {
			if len(c.missing) > 0 && g.now-max(c.since, c.heard) >= silenceLimit {
				silent++
			}
		}
	}
	if silent == 0 {
		return nil
	}
	return fmt.Errorf("%w on %d of %d connections, which were silent for the last %v or longer",
		ErrNoResponse, silent, all, silenceLimit)
}
