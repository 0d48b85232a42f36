package load

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

const (
	responseTimeout = time.Second            // see Result.Unanswered
	tickInterval    = 100 * time.Millisecond // between checks of that timeout, and reports of the progress

	// payloadCount is the number of different requests. It is prime, so that a connection does not keep
	// sending the same request.
	payloadCount = 4093

	// batchSize is the most completions that are handled before the next requests are sent. With large
	// batches the client and the server would take turns, instead of working at the same time.
	batchSize = 32
)

// A conn is a TCP connection or a UDP socket. It always has a pending pop.
type conn struct {
	qd      api.QD
	missing []byte        // the rest of the response; empty while idle, and in an open loop
	since   time.Duration // when the conn sent its request, or became idle
	queued  time.Duration // how long its request had waited for an idle conn
	heard   time.Duration // when the conn last received a part of a response
}

// A generator is the state of one loop. Its times count from start.
type generator struct {
	lib      *api.LibOS
	cfg      Config
	payloads [][]byte // read-only
	conns    []conn
	idle     []*conn // in the order in which they became idle

	// Request k is due after (k + phase) / rate seconds. The phases make the loops take turns,
	// instead of sending at the same instants.
	rate  float64 // the loop's part of Config.Rate
	phase float64 // from 0 to 1

	allResponses *atomic.Int64 // of all loops, for Config.Progress; each adds to it once in a tick
	reported     int64         // what this loop has added

	inFlight datagramRing // used only in an open loop
	received []byte       // the last response in an open loop

	completions [batchSize]api.Completion
	submissions []api.Submission

	start    time.Time
	now      time.Duration // when the last wait ended
	waited   time.Duration // in total
	nextTick time.Duration
	timer    api.Token // zero if no timer is pending
	timerAt  time.Duration

	result    Result
	latencies histogram
}

// addConns gives the generator its connected queues.
func (g *generator) addConns(queues []api.QD) error {
	g.conns = make([]conn, len(queues))
	for i, qd := range queues {
		c := &g.conns[i]
		c.qd = qd
		if err := g.lib.SetUserData(qd, c); err != nil {
			return err
		}
		if _, err := g.lib.Pop(qd); err != nil {
			return err
		}
		g.release(c)
	}
	return nil
}

// newPayloads returns the requests of each loop. The loops have different requests, so that they
// notice a response that is meant for another loop. The requests overlap in one random buffer, so
// that they stay in the CPU's cache.
func newPayloads(loops, size int) [][][]byte {
	payloads := make([][]byte, loops*payloadCount)
	random := make([]byte, len(payloads)+size)
	rand.NewChaCha8([32]byte{}).Read(random)
	for i := range payloads {
		payloads[i] = random[i : i+size]
	}
	return slices.Collect(slices.Chunk(payloads, payloadCount))
}

// run sends requests, waits for the last responses, and leaves the figures in g.result and
// g.latencies.
func (g *generator) run(ctx context.Context, start time.Time) error {
	g.start = start
	err := g.generate(ctx)
	stopped := g.now
	r := &g.result
	if g.now > 0 {
		r.Seconds = g.now.Seconds()
		r.Rate = float64(r.Responses) / r.Seconds
		r.Busy = 1 - g.waited.Seconds()/r.Seconds
	}
	for end := stopped + responseTimeout; err == nil && g.now < end && r.Responses < r.Requests; {
		err = g.exchange(end)
	}
	if !g.cfg.UDP {
		g.recordUnanswered()
		g.recordUnsent(min(stopped, g.cfg.Duration))
	}
	return err
}

// generate sends requests for the duration of the run. It notices the end of ctx within a tick.
func (g *generator) generate(ctx context.Context) error {
	for g.now < g.cfg.Duration && ctx.Err() == nil {
		if g.now >= g.nextTick {
			g.tick()
		}
		g.sendDue()
		deadline := min(g.nextTick, g.cfg.Duration)
		if len(g.idle) > 0 {
			deadline = min(deadline, g.nextDue())
		}
		if err := g.exchange(deadline); err != nil {
			return err
		}
	}
	return nil
}

// tick reports the progress, and gives up on lost datagrams.
func (g *generator) tick() {
	g.nextTick = g.now + tickInterval
	responses := g.allResponses.Add(g.result.Responses - g.reported)
	g.reported = g.result.Responses
	if g.cfg.Progress != nil {
		g.cfg.Progress(g.now, responses)
	}
	if !g.cfg.UDP {
		return
	}
	for i := range g.conns {
		if c := &g.conns[i]; len(c.missing) > 0 && g.now-c.since >= responseTimeout {
			g.release(c)
		}
	}
}

// nextDue returns the time at which the next request should be sent.
func (g *generator) nextDue() time.Duration {
	if g.cfg.Rate == 0 {
		return g.now
	}
	return time.Duration((float64(g.result.Requests) + g.phase) * float64(time.Second) / g.rate)
}

// sendDue gives the requests that are due to idle connections.
func (g *generator) sendDue() {
	for len(g.idle) > 0 && g.nextDue() <= g.now {
		c := g.idle[0]
		g.idle = g.idle[1:]
		c.queued = max(0, c.since-g.nextDue())
		c.since = g.now
		var request api.SGA
		if g.cfg.isOpenLoop() {
			request = g.newDatagram(c)
		} else {
			i := g.result.Requests % payloadCount
			c.missing = g.payloads[i]
			request = api.SGAOf(g.payloads[i : i+1]...)
		}
		g.submissions = append(g.submissions, api.Submission{Op: api.OpPush, QD: c.qd, SGA: request})
		g.result.Requests++
	}
}

// release makes c available for the next request.
func (g *generator) release(c *conn) {
	c.missing, c.since = nil, g.now
	g.idle = append(g.idle, c)
}

// exchange starts the collected operations, and handles one batch of completions.
func (g *generator) exchange(deadline time.Duration) error {
	if err := g.lib.SubmitAll(g.submissions); err != nil {
		return err
	}
	g.submissions = g.submissions[:0]
	n, err := g.wait(deadline)
	for i := 0; i < n && err == nil; i++ {
		err = g.handle(&g.completions[i])
	}
	return err
}

// wait fills g.completions, at the latest when the deadline has passed, and advances g.now. It polls first,
// so that g.waited grows only if there was nothing to do. CPU time cannot show that on a host that busy-polls.
func (g *generator) wait(deadline time.Duration) (n int, err error) {
	n = g.lib.Poll(g.completions[:])
	g.now = time.Since(g.start)
	if n > 0 {
		return n, nil
	}
	if g.timer == 0 || deadline < g.timerAt {
		g.timerAt = deadline
		if g.timer, err = g.lib.Timer(0, deadline-g.now); err != nil {
			return 0, err
		}
	}
	n, err = g.lib.WaitNext(context.Background(), g.completions[:])
	waited := time.Since(g.start) - g.now
	g.now += waited
	g.waited += waited
	return n, err
}

func (g *generator) handle(done *api.Completion) error {
	defer done.SGA.Free()
	switch {
	case done.Err != nil:
		return done.Err
	case done.EOF:
		return errors.New("the server has closed a connection")
	case done.Token == g.timer:
		g.timer = 0
	case done.Op == api.OpPop:
		g.submissions = append(g.submissions, api.Submission{Op: api.OpPop, QD: done.QD})
		return g.receive(done.UserData.(*conn), done.SGA)
	case done.Op == api.OpPush && g.cfg.isOpenLoop():
		// Waiting for the push bounds the memory if the device cannot keep the rate.
		g.release(done.UserData.(*conn))
	}
	return nil
}

// receive checks the data of one pop.
func (g *generator) receive(c *conn, data api.SGA) error {
	if g.cfg.UDP && data.Len() != g.cfg.Size {
		return ErrWrongData
	}
	if g.cfg.isOpenLoop() {
		return g.receiveDatagram(c, data)
	}
	c.heard = g.now
	rest := c.missing
	for _, segment := range data.Segs {
		var ok bool
		if rest, ok = bytes.CutPrefix(rest, segment); !ok {
			return g.receiveUnexpected(data.Append(nil))
		}
	}
	c.missing = rest
	if len(rest) == 0 {
		g.result.Responses++
		g.latencies.add(c.queued + g.now - c.since)
		g.release(c)
	}
	return nil
}

// receiveUnexpected accepts only a datagram that is the response to another request.
func (g *generator) receiveUnexpected(data []byte) error {
	if !g.cfg.UDP || !slices.ContainsFunc(g.payloads, func(p []byte) bool { return bytes.Equal(p, data) }) {
		return ErrWrongData
	}
	g.result.Late++
	return nil
}
