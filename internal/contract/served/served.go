// Package served carries the counters of packages server and api to the statistics of their host,
// and the host's memory limit to the server. A server knows only an api.LibOS, so all LibOSes of a
// host share one [Host]:
//
//	counters := friend.Of(lib.Net()).Served().Core(0)
//	counters.Closes[served.Idle].Add(1)
package served

import (
	"sync"
	"sync/atomic"
)

// A Reason is why a server has closed a connection.
type Reason uint8

// The reasons are explained in docs/reference/counters.md.
const (
	Client Reason = iota
	Service
	Stop
	Network
	Panic
	Idle
	TooLarge
	Stalled
	NoMemory
)

var names = [...]string{"client", "service", "stop", "network", "panic", "idle", "too_large", "stalled", "no_memory"}

// String returns the reason's label in the metrics.
func (r Reason) String() string { return names[r] }

// Counters are the counters of all servers on one core.
type Counters struct {
	Closes                       [len(names)]atomic.Uint64 // by Reason
	Handshakes, FailedHandshakes atomic.Uint64
	Waiting                      atomic.Int64 // for memory, at present

	_ [64]byte // keeps the cores on different cache lines
}

// A Host has the counters of each core. The zero value has none. Its methods are safe for
// concurrent use.
type Host struct {
	Forgotten atomic.Uint64 // connections that the garbage collector has closed

	// MaxMemory is the host's Limits.Memory, or 0 for the default. Whoever assembles the host sets
	// it, before a server can read it.
	MaxMemory int

	mu    sync.Mutex
	cores []*Counters
}

// Core returns the counters of a core, and creates them if necessary.
func (h *Host) Core(index int) *Counters {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.cores) <= index {
		h.cores = append(h.cores, new(Counters))
	}
	return h.cores[index]
}

// All returns the counters that Core has created.
func (h *Host) All() []*Counters {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.cores
}
