package services

import (
	"maps"
	"sync"
	"sync/atomic"
)

// A Counter has the counters of one service since the start. An HTTP connection whose
// client was idle for too long does not count as failed.
type Counter struct {
	Open     int64  `json:"open"`     // connections now
	Accepted uint64 `json:"accepted"` // connections, ever
	Failed   uint64 `json:"failed"`   // connections that ended with an error
	RxBytes  uint64 `json:"rx_bytes"`
	TxBytes  uint64 `json:"tx_bytes"`
}

// padding keeps a value that one core writes off the cache lines of the next value. Some CPUs
// fetch lines of 64 bytes in pairs.
type padding [128]byte

// A counter counts for one listener or datagram socket. A datagram service has no connections.
type counter struct {
	open                       atomic.Int64
	accepted, failed, in, sent atomic.Uint64
	_                          padding
}

func (c *counter) opened() { c.open.Add(1); c.accepted.Add(1) }

func (c *counter) closed(failed bool) {
	c.open.Add(-1)
	if failed {
		c.failed.Add(1)
	}
}

func (c *counter) rx(n int) { c.in.Add(uint64(n)) }
func (c *counter) tx(n int) { c.sent.Add(uint64(n)) }

// A total is the sum of the counters of one service. Each loop has a counter of its own, because a
// shared counter would limit the rate of many cores.
type total struct {
	mu       sync.Mutex
	counters []*counter
}

func (t *total) newCounter() *counter {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := new(counter)
	t.counters = append(t.counters, c)
	return c
}

func (t *total) read() (sum Counter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.counters {
		sum.Open += c.open.Load()
		sum.Accepted += c.accepted.Load()
		sum.Failed += c.failed.Load()
		sum.RxBytes += c.in.Load()
		sum.TxBytes += c.sent.Load()
	}
	return sum
}

// statuses counts HTTP replies by status.
type statuses struct {
	mu sync.Mutex
	n  map[int]uint64
}

func (s *statuses) count(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.n == nil {
		s.n = map[int]uint64{}
	}
	s.n[status]++
}

func (s *statuses) read() map[int]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.n)
}
