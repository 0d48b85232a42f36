package api

import (
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/internal/adjacent"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/internal/leader"
)

// Config configures a [LibOS]. The zero value works.
type Config struct {
	// Logger gets reports of misuse, such as memory freed twice. Nil: they are not logged.
	Logger *slog.Logger `json:"-"`

	// PopSize is the maximum size of one Pop in bytes. Zero: 64 KiB.
	PopSize int

	// MaxOps bounds the pending ops and the completions that were not taken yet, together. At the
	// bound, calls that return a token fail with ENOBUFS, except AsyncClose. Zero: 1<<20.
	MaxOps int

	// Spin is the number of turns of the transport that a waiting goroutine runs before it sleeps.
	// Zero: it sleeps at once. It has no effect on a transport that is no Turner.
	Spin int

	// Memory is the transport of memory queues. Exit closes it, too. Nil: one of [NewMemory].
	Memory Transport `json:"-"`

	// Names configures how the net API resolves names. [Net.SetNames] changes it.
	Names Names

	// Rand is the source of the IDs of DNS queries. An attacker must not be able to guess them, so
	// replace the default in simulations only. Several goroutines read it at once. Nil:
	// [rand.Reader].
	Rand io.Reader `json:"-"`

	// TrackMemory records the call that returned each SGA, for [LibOS.Leaks]. Exit logs the SGAs that
	// were not freed. Tracking costs about a microsecond for each SGA.
	TrackMemory bool

	// Strict makes misuse of memory panic, fills freed memory with 0xdb, so that its use shows, and
	// turns on TrackMemory. It is for tests.
	Strict bool
}

// A LibOS is both APIs of one transport: its methods are the queue API, Net returns the net API.
// All methods are safe for concurrent use.
//
// A LibOS has one completion queue. Two servers that use the same LibOS would take each other's
// completions, so each gets one of its own: see [LibOS.NewLibOS].
//
// Methods of the queue API fail with an [*Error]. Waits also return the plain error of the context,
// [ErrDeadlock] or [net.ErrClosed]. With an unknown or closed descriptor methods fail with EBADF.
// After Exit new calls fail with net.ErrClosed. Close still succeeds. Completions can still be taken,
// and tokens can be cancelled and dropped. Other errors are documented at each method.
type LibOS struct {
	cfg        Config
	first      *LibOS // which closes the transport; nil: this one
	transport  Transport
	memory     Transport        // of memory queues
	turner     Turner           // nil if the transport is none
	poster     Poster           // the transport, if it is one
	direct     direct.Transport // nil if the transport has none
	group      *leader.Group    // the goroutines that wait
	timers     Timers
	cores      []*LibOS      // of a transport with several: see cores.go
	dials      atomic.Uint32 // counts those of the net API, if there are cores
	calls      *sync.Pool    // of the process, or of a core
	adjacent   int           // how many calls or waiters are allocated at a time
	newSockets adjacent.Allocator[socket]
	newConns   adjacent.Allocator[Conn]
	net        Net
	blocks     blockStore
	misused    atomic.Uint64 // see Stats
	ownedSGAs  tracker       // those that the program has to free: see Leaks

	failedWatches *throttle // runs the functions of AfterReadable whose connections have failed; shared with first

	mu              sync.Mutex   // guards the following
	exiting         bool         // Exit has begun: new calls fail
	others          []*LibOS     // of NewLibOS, until their Exit; only the first LibOS has them
	sockets         list[socket] // open sockets of both APIs
	closed          bool         // the transport is closed
	anyWaiters      list[waiter] // goroutines that wait for any completion
	idleWaiters     list[waiter] // not in use
	watches         list[watch]  // pending calls of AfterReadable, on a Turner
	watching        bool         // awaitWatches runs
	queues          queueTable
	tokens          tokenTable
	spareCalls      []*call // for ops with a token
	completionQueue completionQueue
	pending         int    // ops with a token that are not done, also if the token was dropped
	outstanding     int    // pending, and the completions that were not taken: see MaxOps
	completed       uint64 // counts completions
	refused         uint64
	near            nearCore
	tookUnsent      bool // see unlockAndSend
}

// New returns the APIs of t. Exit closes t; the caller must not.
func New(t Transport, cfg Config) *LibOS {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.PopSize <= 0 {
		cfg.PopSize = 64 << 10
	}
	if cfg.MaxOps <= 0 {
		cfg.MaxOps = 1 << 20
	}
	if cfg.Memory == nil {
		cfg.Memory = NewMemory()
	}
	if cfg.Rand == nil {
		cfg.Rand = rand.Reader
	}
	l := newLibOS(t, cfg)
	l.net.names = new(atomic.Pointer[Names])
	l.net.SetNames(cfg.Names)
	l.cores = l.newPerCore()
	return l
}

func newLibOS(t Transport, cfg Config) *LibOS {
	l := &LibOS{cfg: cfg, transport: t, memory: cfg.Memory, timers: realTime{}, calls: &calls, adjacent: 1, group: newGroup(t)}
	l.failedWatches = new(throttle)
	l.turner, _ = t.(Turner)
	l.poster, _ = t.(Poster)
	l.direct = direct.Of(t).Transport
	if timers, ok := t.(Timers); ok {
		l.timers = timers
	}
	l.ownedSGAs.on = cfg.TrackMemory || cfg.Strict
	l.net.lib, l.near.lib = l, l
	return l
}

// NewLibOS returns another LibOS on the same transport. It has descriptors, tokens and a completion
// queue of its own, so two servers with a loop each can share a host:
//
//	go serveEcho(lib)
//	go serveStats(lib.NewLibOS())
//
// Its configuration is that of l. Both have the same [Names]: SetNames of one changes them for both.
//
// Its Exit ends only its own sockets and ops, and the transport stays open. Written bytes are still
// sent, as after Close. Sockets of package net ([NetSockets]) stay open until the program closes
// them. Exit of the LibOS that [New] has returned closes the transport, and is an Exit of all others.
func (l *LibOS) NewLibOS() *LibOS {
	n := l.newOther(l.transport)
	n.group = l.group
	n.cores = n.newPerCore()
	return n.register()
}

// newOther returns a LibOS whose Exit leaves t open: l's transport, or one of its cores.
func (l *LibOS) newOther(t Transport) *LibOS {
	first := l
	if l.first != nil {
		first = l.first
	}
	n := newLibOS(t, first.cfg)
	n.first, n.net.names, n.failedWatches = first, first.net.names, first.failedWatches
	return n
}

// register makes the first LibOS exit l too, which may happen at once. It returns l.
func (l *LibOS) register() *LibOS {
	l.first.mu.Lock()
	defer l.first.mu.Unlock()
	if l.exiting = l.first.exiting; !l.exiting {
		l.first.others = append(l.first.others, l)
	}
	return l
}

// Net returns the net API. Its sockets and the queues can be used side by side.
func (l *LibOS) Net() *Net { return &l.net }

// Exit closes the transport, and with it every socket of both APIs. Queues of other transports
// ([LibOS.SocketOn]) are closed as by AsyncClose. Pending ops end, in the queue API with ECANCELED,
// and their completions can still be taken. When all are taken, waiting fails with [net.ErrClosed].
// New calls fail with it at once. Exit may be called more than once.
//
// A LibOS of [LibOS.NewLibOS] leaves the transport open, and closes only its own sockets.
func (l *LibOS) Exit() error {
	l.mu.Lock()
	again := l.exiting
	l.exiting = true
	l.mu.Unlock()
	if !again {
		l.reportLeaks()
		l.closeSockets()
	}
	if l.first != nil {
		for _, c := range l.cores {
			_ = c.Exit() // does not fail
		}
		l.first.removeOther(l)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.wakeIfDrained()
		return nil
	}
	err := errors.Join(l.transport.Close(), l.memory.Close())
	l.mu.Lock()
	l.markClosed()
	others := l.others
	l.others = nil
	l.mu.Unlock()
	l.group.ReleaseContext()
	for _, c := range l.cores {
		c.group.ReleaseContext()
	}
	for _, other := range others {
		_ = other.Exit() // does not fail
	}
	return err
}

func (l *LibOS) removeOther(other *LibOS) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.others = slices.DeleteFunc(l.others, func(o *LibOS) bool { return o == other })
}

// closeSockets closes the open sockets, except those of transports that Exit closes. It does not
// wait: see AsyncClose.
func (l *LibOS) closeSockets() {
	l.mu.Lock()
	var open []*socket
	for n := l.sockets.front; n != nil; n = n.next {
		if s := n.of; l.first != nil || s.t != l.transport && s.t != l.memory {
			open = append(open, s)
		}
	}
	l.mu.Unlock()
	for _, s := range open {
		s.startClose()
	}
}

// markClosed records that the transport is closed. l.mu is held.
func (l *LibOS) markClosed() {
	l.closed = true
	l.wakeAnyWaiters()
}

// noneCanComplete reports whether no further op can complete. l.mu is held.
func (l *LibOS) noneCanComplete() bool { return (l.exiting || l.closed) && l.pending == 0 }

// wakeAnyWaiters wakes the goroutines that wait for any completion. l.mu is held.
func (l *LibOS) wakeAnyWaiters() {
	for l.anyWaiters.n > 0 {
		l.wakeAnyWaiter()
	}
}

func (l *LibOS) wakeAnyWaiter() { l.anyWaiters.pop().signal() }

// Stats are the counters of the queue API.
type Stats struct {
	Queues    int    // open descriptors
	Pending   int    // ops in flight
	Unclaimed int    // completions that were not taken yet
	Refused   uint64 // calls refused because of MaxOps

	SGAs     int64  // arrays from Alloc or Pop that were not freed
	SGABytes int64  // their memory
	Misused  uint64 // arrays freed twice, freed during a push, or pushed after they were freed
}

// Stats returns the present counters.
func (l *LibOS) Stats() Stats {
	l.mu.Lock()
	s := Stats{Queues: l.queues.n, Pending: l.pending, Unclaimed: l.completionQueue.n, Refused: l.refused}
	l.mu.Unlock()
	l.blocks.mu.Lock()
	defer l.blocks.mu.Unlock()
	s.SGAs, s.SGABytes, s.Misused = l.blocks.live, l.blocks.bytes, l.misused.Load()
	return s
}
