package limit

import (
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"github.com/ringtail-net/ringtail/internal/base/throttle"
)

// A Log reports the limits that a host has reached: each limit the first time, and then at most once a
// minute, with a count. The cores add to it through their [Recorder].
//
// A Log is safe for concurrent use. A nil Log does nothing.
//
// No timer reports the end of a burst, because an idle host must stay asleep. The next line includes
// those events in its count.
type Log struct {
	cfg      LogConfig
	counters [numKinds]throttle.Counter
	willPoll atomic.Bool // a call of LogConfig.Totals has been requested
	stopped  atomic.Bool

	mu        sync.Mutex       // no other lock is taken while mu is held
	polled    [numKinds]uint64 // the last results of LogConfig.Totals
	pollTimer *time.Timer
	polls     sync.WaitGroup // the scheduled and the running calls of poll
}

// LogConfig configures a Log.
type LogConfig struct {
	Logger *slog.Logger // is called under a core's lock, so it needs a queue (package logqueue)
	Host   string
	Now    func() time.Time
	// Totals returns the counters of the limits whose owners report no events, such as a device. It is
	// called without a lock, after [Recorder.Poll].
	Totals func() map[Kind]uint64
	// Simulated is true if the owner calls RunPoll. The Log then starts no timer.
	Simulated bool
}

// A line is the variable part of a message. The peer and the port are those of the last event, if known.
type line struct {
	count uint64
	peer  netip.Addr
	port  uint16
}

// pollDelay is the time from [Recorder.Poll] to the reading of the counters, which may take system calls.
const pollDelay = time.Second

// NewLog returns a Log, or nil if the logger discards everything.
func NewLog(cfg LogConfig) *Log {
	if cfg.Logger.Handler() == slog.DiscardHandler {
		return nil
	}
	return &Log{cfg: cfg}
}

// add counts events, and logs their line if one is due.
func (l *Log) add(now time.Time, kind Kind, events line) {
	counter := &l.counters[kind]
	count := counter.Add(now, events.count)
	if count == 0 || l.stopped.Load() {
		return
	}
	args := []any{"host", l.cfg.Host, "count", count}
	if events.peer.IsValid() {
		args = append(args, "peer", events.peer)
	}
	if events.port != 0 {
		args = append(args, "port", events.port)
	}
	l.cfg.Logger.Log(logqueue.Coalesced(counter), kind.level(), messages[kind], args...)
}

// schedulePoll arranges for a call of poll.
func (l *Log) schedulePoll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.willPoll.Swap(true) || l.stopped.Load() || l.cfg.Simulated {
		return
	}
	l.polls.Add(1)
	l.pollTimer = time.AfterFunc(pollDelay, func() {
		defer l.polls.Done()
		l.poll()
	})
}

// poll adds the growth of the counters of LogConfig.Totals.
func (l *Log) poll() {
	l.willPoll.Store(false)
	for kind, total := range l.cfg.Totals() {
		l.mu.Lock()
		before := l.polled[kind]
		l.polled[kind] = max(before, total)
		l.mu.Unlock()
		if total > before {
			l.add(l.cfg.Now(), kind, line{count: total - before})
		}
	}
}

// RunPoll reads the counters of a simulated host, if [Recorder.Poll] has requested that. The caller must
// hold no lock of the host.
func (l *Log) RunPoll() {
	if l != nil && l.cfg.Simulated && l.willPoll.Load() {
		l.poll()
	}
}

// Stop makes the Log ignore further events, and waits for a running call of LogConfig.Totals.
func (l *Log) Stop() {
	if l == nil {
		return
	}
	l.mu.Lock()
	l.stopped.Store(true)
	if l.pollTimer != nil && l.pollTimer.Stop() {
		l.polls.Done()
	}
	l.mu.Unlock()
	l.polls.Wait()
}

// A Recorder adds the events of one core to a Log. Its methods may be called with any lock held, never
// wait for the logger, and allocate only when a line is due. The zero Recorder does nothing.
type Recorder struct {
	log *Log
	now func() time.Time
}

// Recorder returns a Recorder that reads the time of its events from now, which should be cheap.
func (l *Log) Recorder(now func() time.Time) Recorder { return Recorder{l, now} }

// Add records that a limit has refused or dropped count things.
func (r Recorder) Add(kind Kind, count uint64) { r.add(kind, line{count: count}) }

// AddPeer records that a limit has acted once against a peer.
func (r Recorder) AddPeer(kind Kind, peer netip.Addr) { r.add(kind, line{count: 1, peer: peer}) }

// AddPort records that a limit has acted once at a local port, which is 0 if it is unknown.
func (r Recorder) AddPort(kind Kind, port uint16) { r.add(kind, line{count: 1, port: port}) }

func (r Recorder) add(kind Kind, events line) {
	if r.log != nil {
		r.log.add(r.now(), kind, events)
	}
}

// Poll makes the Log read LogConfig.Totals soon. Call it when those counters may grow.
func (r Recorder) Poll() {
	if r.log != nil && !r.log.willPoll.Load() {
		r.log.schedulePoll()
	}
}
