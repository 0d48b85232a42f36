package api

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// sharedLookups holds the DNS lookups of a LibOS that are in progress. The zero value is ready for
// use, and the methods are safe for concurrent use.
type sharedLookups struct {
	mu      sync.Mutex
	pending map[lookupKey]*sharedLookup
}

// A lookupKey is the same for calls that would send the same queries.
type lookupKey struct {
	host           string // in lower case
	ipv4, ipv6     bool
	names          *Names
	queryTransport *func(netip.AddrPort) Transport

	// timeout is the time for the first server, rounded to seconds. A call with a short deadline
	// must not wait behind a call that would spend all of that time on a dead server.
	timeout time.Duration
}

// A sharedLookup is a lookup that one call runs, and that other calls may wait for.
type sharedLookup struct {
	done chan struct{} // the other fields may be read once done is closed

	isComplete bool // false if the call has given up, so that its result is not valid for others
	addrs      []netip.Addr
	err        *net.DNSError
}

// join returns the pending lookup for a key. If isNew is true, the caller must run that lookup, and
// then call finish.
func (s *sharedLookups) join(key lookupKey) (l *sharedLookup, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.pending[key]; l != nil {
		return l, false
	}
	if s.pending == nil {
		s.pending = map[lookupKey]*sharedLookup{}
	}
	l = &sharedLookup{done: make(chan struct{})}
	s.pending[key] = l
	return l, true
}

// finish removes a pending lookup, and wakes the calls that wait for it.
func (s *sharedLookups) finish(key lookupKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.pending[key].done)
	delete(s.pending, key)
}

// result returns a copy of the result, for a call that has spelled the name as host.
func (l *sharedLookup) result(host string) ([]netip.Addr, *net.DNSError) {
	if l.err == nil {
		return slices.Clone(l.addrs), nil
	}
	err := *l.err
	err.Name = host
	return nil, &err
}

// lookupShared is like lookupRemote, but concurrent calls share their queries. The first call runs
// the lookup in its own goroutine, so that no socket outlives the calls. If that call is cancelled
// or times out, one of the waiting calls starts the lookup again.
func (n *Net) lookupShared(
	ctx context.Context, k *Names, until time.Time, nw Network, host string,
) ([]netip.Addr, *net.DNSError) {
	// In a simulation, Go's scheduler must not choose the call that sends the queries.
	if n.lib.sequencer != nil || len(k.Servers) == 0 {
		return n.lookupRemote(ctx, k, until, nw, host)
	}
	now := n.lib.timers.Now()
	key := lookupKey{
		host:           strings.ToLower(host),
		ipv4:           nw.accepts(netip.IPv4Unspecified()),
		ipv6:           nw.accepts(netip.IPv6Unspecified()),
		names:          k,
		queryTransport: n.queryTransport,
		timeout:        k.serverLimit(now, until, k.tries()).Sub(now).Round(time.Second),
	}
	l, isNew := n.lib.lookups.join(key)
	for !isNew {
		if err := n.awaitLookup(ctx, until, l); err != nil {
			return nil, lookupError(err, host, netip.AddrPort{})
		}
		if l.isComplete {
			return l.result(host)
		}
		l, isNew = n.lib.lookups.join(key)
	}
	defer n.lib.lookups.finish(key)
	l.addrs, l.err = n.lookupRemote(ctx, k, until, nw, host)
	l.isComplete = interruption(ctx, n.lib.timers.Now(), until) == nil
	return l.result(host)
}

// awaitLookup waits until another call has finished a lookup. It fails when ctx is done, and at the
// deadline until, unless that is zero.
func (n *Net) awaitLookup(ctx context.Context, until time.Time, l *sharedLookup) error {
	expired := make(chan struct{})
	if timers := n.lib.timers; !until.IsZero() {
		timer := timers.AfterFunc(until.Sub(timers.Now()), func() { close(expired) })
		defer timer.Stop()
	}
	select {
	case <-l.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-expired:
		return os.ErrDeadlineExceeded
	}
}
