// Package load measures an echo server (RFC 862) over TCP or UDP, with loops on the queue API.
//
// Each connection has at most one outstanding request, except that datagrams at a fixed rate do not
// wait for responses. Consecutive requests differ, and every byte of a response is compared with
// its request.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// Errors of [Run].
var (
	ErrWrongData  = errors.New("a response differs from its request")
	ErrNoResponse = errors.New("no response")
)

// MinSize is the size of the shortest request, in bytes. A shorter datagram with a wrong byte could be
// mistaken for the late response to another request.
const MinSize = 8

const (
	maxHandshakes    = 64 // at a time, so that the server's backlog does not overflow
	handshakeTimeout = 5 * time.Second
)

// A Config describes a run. Connections and Duration must be positive.
type Config struct {
	Server      netip.AddrPort `json:"server"`
	UDP         bool           `json:"udp"`
	Connections int            `json:"connections"` // or UDP sockets
	Size        int            `json:"size"`        // of a request, in bytes; at least MinSize
	Duration    time.Duration  `json:"duration_ns"`

	// Rate is the number of requests per second, on all connections together. If it is zero, each
	// connection sends its next request as soon as it has a response.
	Rate int `json:"target_rate"`

	// Progress, if it is not nil, is called by the first loop, ten times a second while requests
	// are sent.
	Progress func(elapsed time.Duration, responses int64) `json:"-"`
}

// isOpenLoop reports whether requests are sent without waiting for earlier responses.
func (c *Config) isOpenLoop() bool {
	return c.UDP && c.Rate > 0
}

// A Result is what a run has measured.
type Result struct {
	Seconds   float64 `json:"seconds"` // for which requests were sent
	Rate      float64 `json:"rate"`    // responses per second during that time
	Requests  int64   `json:"requests"`
	Responses int64   `json:"responses"`

	// Unanswered counts the datagrams that had no response after a second, and the requests that
	// had none a second after the end of the run.
	Unanswered int64 `json:"unanswered"`

	// Late counts the datagrams that arrived after their timeout, or twice.
	Late int64 `json:"late"`

	// Latency includes, at a fixed rate, the time for which a request waited for a free connection.
	// Otherwise a server that stalls would delay only a few requests (coordinated omission).
	// For the same reason, TCP requests that are unanswered at the end, or still wait for a
	// connection, count with their age. Lost datagrams do not count.
	Latency Latency `json:"latency"`

	// Busy is the mean of the loops' values.
	Busy float64 `json:"busy"`

	// Cores has the share of each loop. The other fields are the totals of all loops.
	Cores []Share `json:"cores"`
}

// A Share is what one loop has contributed to a [Result].
type Share struct {
	Connections int     `json:"connections"`
	Rate        float64 `json:"rate"` // responses per second

	// Busy is the share of the time, from 0 to 1, in which the loop did not have to wait. It is a
	// lower bound, because the host also processes packets during a wait.
	Busy float64 `json:"busy"`
}

// Run is [RunLoops] with a single loop.
func Run(ctx context.Context, lib *api.LibOS, cfg Config) (Result, error) {
	return RunLoops(ctx, []*api.LibOS{lib}, cfg)
}

// RunLoops connects to the server, and sends requests until cfg.Duration has passed or ctx ends. It
// divides the connections and the rate among loops, one on each LibOS, as far as there are
// connections.
//
// It stops at the first wrong byte or failed connection, and then returns the result so far with
// the error. It returns the whole result with [ErrNoResponse] if no response has arrived, or if the
// run ends with a TCP connection that owes a response and has been silent for five seconds.
//
// RunLoops consumes all completions of libs. It leaves its connections open, so that the caller can
// read their statistics before it closes libs.
func RunLoops(ctx context.Context, libs []*api.LibOS, cfg Config) (Result, error) {
	loops, err := newLoops(ctx, libs[:min(len(libs), cfg.Connections)], cfg)
	if err != nil {
		return Result{}, err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	errs := make([]error, len(loops))
	start := time.Now()
	var wg sync.WaitGroup
	for i, g := range loops {
		wg.Go(func() {
			if errs[i] = g.run(ctx, start); errs[i] != nil {
				stop()
			}
		})
	}
	wg.Wait()
	r := sum(loops)
	err = cmp.Or(errs...)
	if err == nil && !cfg.UDP {
		err = checkSilence(loops)
	}
	if err == nil && r.Responses == 0 {
		err = ErrNoResponse
	}
	return r, err
}

// newLoops returns a connected generator for each LibOS. They connect one after the other, so that
// maxHandshakes holds for the whole run.
func newLoops(ctx context.Context, libs []*api.LibOS, cfg Config) (loops []*generator, err error) {
	n := len(libs)
	payloads := newPayloads(n, cfg.Size)
	responses := new(atomic.Int64)
	connected := 0
	for i, lib := range libs {
		own := cfg
		own.Connections = (cfg.Connections + n - 1 - i) / n
		if i > 0 {
			own.Progress = nil
		}
		queues, err := connect(ctx, lib, own)
		connected += len(queues)
		if err != nil {
			if connected > 0 {
				err = fmt.Errorf("after %d of %d connections: %w", connected, cfg.Connections, err)
			}
			return nil, err
		}
		g := &generator{lib: lib, cfg: own, payloads: payloads[i], allResponses: responses, nextTick: tickInterval}
		g.rate = float64(cfg.Rate) * (float64(own.Connections) / float64(cfg.Connections))
		g.phase = float64(i) / float64(n)
		if err := g.addConns(queues); err != nil {
			return nil, err
		}
		loops = append(loops, g)
	}
	return loops, nil
}

// sum returns the result of loops that have ended.
func sum(loops []*generator) (r Result) {
	var latencies histogram
	for _, g := range loops {
		own := &g.result
		r.Seconds = max(r.Seconds, own.Seconds)
		r.Rate += own.Rate
		r.Requests += own.Requests
		r.Responses += own.Responses
		r.Late += own.Late
		r.Busy += own.Busy / float64(len(loops))
		r.Cores = append(r.Cores, Share{Connections: len(g.conns), Rate: own.Rate, Busy: own.Busy})
		latencies.merge(&g.latencies)
	}
	r.Unanswered = r.Requests - r.Responses
	r.Latency = latencies.summary()
	return r
}

// connect returns the connected queues. After an error it returns those that it has so far.
func connect(ctx context.Context, lib *api.LibOS, cfg Config) (queues []api.QD, err error) {
	network := api.TCP
	if cfg.UDP {
		network = api.UDP
	}
	completions := make([]api.Completion, maxHandshakes)
	for started := 0; len(queues) < cfg.Connections; {
		for ; started < min(cfg.Connections, len(queues)+maxHandshakes); started++ {
			qd, err := lib.Socket(network)
			if err != nil {
				return queues, err
			}
			if _, err := lib.Connect(qd, cfg.Server); err != nil {
				return queues, err
			}
		}
		limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
		n, err := lib.WaitNext(limited, completions)
		cancel()
		switch {
		case ctx.Err() != nil:
			return queues, context.Cause(ctx)
		case errors.Is(err, context.DeadlineExceeded):
			return queues, fmt.Errorf("%w to a SYN within %v", ErrNoResponse, handshakeTimeout)
		case err != nil:
			return queues, err
		}
		for _, c := range completions[:n] {
			if c.Err != nil {
				return queues, c.Err
			}
			queues = append(queues, c.QD)
		}
	}
	return queues, nil
}
