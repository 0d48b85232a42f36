package limit

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/throttle"
)

// A Log reports the limits that a host has reached: each limit the first time, and then at most once a
// minute, with a count. The cores add to it through their [Recorder].
//
// A limit acts while a core's lock is held, and a log handler that writes to one of the host's sockets
// needs that lock. A short-lived goroutine therefore writes the lines. A simulation must have no such
// goroutine, and calls [Log.Flush] instead.
//
// A Log is safe for concurrent use. A nil Log does nothing.
//
// No timer reports the end of a burst, because an idle host must stay asleep. The next line includes
// those events in its count.
type Log struct {
	cfg      LogConfig
	counters [numKinds]throttle.Counter
	hasLines atomic.Bool // an element of due has a count
	willPoll atomic.Bool // a call of LogConfig.Totals has been requested

	mu         sync.Mutex // no other lock is taken while mu is held
	due        [numKinds]line
	polled     [numKinds]uint64 // the last results of LogConfig.Totals
	pollTimer  *time.Timer
	writing    bool // a goroutine writes the due lines
	stopped    bool
	goroutines sync.WaitGroup
}

// LogConfig configures a Log.
type LogConfig struct {
	Logger *slog.Logger
	Host   string
	Now    func() time.Time
	// Totals returns the counters of the limits whose owners report no events, such as a device. It is
	// called without a lock, after [Recorder.Poll].
	Totals func() map[Kind]uint64
	// Simulated is true if the owner calls Flush. The Log then starts no goroutine and no timer.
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

// add counts events, and queues their line if one is due.
func (l *Log) add(now time.Time, kind Kind, events line) {
	events.count = l.counters[kind].Add(now, events.count)
	if events.count == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		return
	}
	events.count += l.due[kind].count // the handler may still be busy with an earlier line
	l.due[kind] = events
	l.hasLines.Store(true)
	if !l.writing && !l.cfg.Simulated {
		l.writing = true
		l.goroutines.Go(l.writeLines)
	}
}

// writeLines writes the due lines, until there are none.
func (l *Log) writeLines() {
	for {
		kind, next, ok := l.takeLine()
		if !ok {
			return
		}
		args := []any{"host", l.cfg.Host, "count", next.count}
		if next.peer.IsValid() {
			args = append(args, "peer", next.peer)
		}
		if next.port != 0 {
			args = append(args, "port", next.port)
		}
		l.cfg.Logger.Log(context.Background(), kind.level(), messages[kind], args...)
	}
}

// takeLine removes a due line. If there is none, the caller must stop writing.
func (l *Log) takeLine() (kind Kind, next line, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for kind, next := range l.due {
		if next.count > 0 {
			l.due[kind] = line{}
			return Kind(kind), next, true
		}
	}
	l.hasLines.Store(false)
	l.writing = false
	return 0, line{}, false
}

// schedulePoll arranges for a call of poll.
func (l *Log) schedulePoll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.willPoll.Swap(true) || l.stopped || l.cfg.Simulated {
		return
	}
	l.goroutines.Add(1)
	l.pollTimer = time.AfterFunc(pollDelay, func() {
		defer l.goroutines.Done()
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

// Flush writes the due lines of a simulated host. The caller must hold no lock of the host.
func (l *Log) Flush() {
	if l == nil || !l.cfg.Simulated {
		return
	}
	if l.willPoll.Load() {
		l.poll()
	}
	if l.hasLines.Load() {
		l.writeLines()
	}
}

// Stop makes the Log ignore further events. The lines that are already due are still written.
func (l *Log) Stop() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	if l.pollTimer != nil && l.pollTimer.Stop() {
		l.goroutines.Done()
	}
}

// Wait waits until the due lines have been written. Call Stop first.
func (l *Log) Wait() {
	if l != nil {
		l.goroutines.Wait()
		l.Flush()
	}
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
