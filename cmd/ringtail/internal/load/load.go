// Package load measures an echo server (RFC 862) over TCP or UDP, from one goroutine on the queue API.
//
// Each connection has at most one outstanding request, except that datagrams at a fixed rate do not
// wait for responses. Consecutive requests differ, and every byte of a response is compared with
// its request.
package load

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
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

	// Progress, if it is not nil, is called ten times a second while requests are sent.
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

	// Busy is the share of the time, from 0 to 1, in which the client did not have to wait. It is a
	// lower bound, because the host also processes packets during a wait.
	Busy float64 `json:"busy"`
}

// Run connects to the server, and sends requests until cfg.Duration has passed or ctx ends. It stops at
// the first wrong byte or failed connection, and then returns the result so far with the error.
// It returns the whole result with [ErrNoResponse] if no response has arrived, or if the run ends
// with a TCP connection that owes a response and has been silent for five seconds.
//
// Run consumes all completions of lib. It leaves its connections open, so that the caller can read
// their statistics before it closes lib.
func Run(ctx context.Context, lib *api.LibOS, cfg Config) (Result, error) {
	queues, err := connect(ctx, lib, cfg)
	if err != nil {
		if len(queues) > 0 {
			err = fmt.Errorf("after %d of %d connections: %w", len(queues), cfg.Connections, err)
		}
		return Result{}, err
	}
	g, err := newGenerator(lib, cfg, queues)
	if err != nil {
		return Result{}, err
	}
	return g.run(ctx)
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
