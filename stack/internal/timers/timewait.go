package timers

import (
	"container/heap"
	"container/list"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Closed connections that only wait for late segments (TIME-WAIT) or for the peer's FIN
// (FIN-WAIT-2): RFC 9293, section 3.6. They hold no data, and end by a timer.
//
// They do not count towards Limits.Conns. Otherwise a server of short connections that
// closes first would soon refuse new ones. Their own number is bounded by Limits.TimeWait:
// beyond it the oldest ends early. Linux has such a bound too (tcp_max_tw_buckets), but closes
// the newest. gVisor neither bounds nor counts these connections (docs/internals/upstream.md, "TIME-WAIT
// has no bound"). But it arms their timers on the clock of this host, which identifies these
// timers by their duration.

// TimeWait is how long these states last. No other timer of gVisor has this duration,
// because of the additional nanosecond.
const TimeWait = tcp.DefaultTCPTimeWaitTimeout + time.Nanosecond

// A TimeWaitLimit bounds the connections in these states on all clocks that share it.
type TimeWaitLimit struct {
	Max   int
	total atomic.Int64
}

// timeWaits are the timers of these connections, the oldest first. Guarded by Clock.mu.
type timeWaits struct {
	list  list.List // of *Timer
	limit *TimeWaitLimit
	other int    // connections without a timer: see CountTimeWaits
	early uint64 // how many connections ended early because of the limit
}

// addTimeWait adds t, the timer of a connection in one of these states. If there are too many
// now, the timer of the oldest on this core becomes due at once. addTimeWait returns when that
// timer is due, or Never. c.mu is held.
func (c *Clock) addTimeWait(t *Timer) (due int64) {
	w := &c.timeWaits
	w.remove(t) // a late segment restarts the timer
	t.timeWait = w.list.PushBack(t)
	if w.limit.total.Add(1) <= int64(w.limit.Max) {
		return Never
	}
	oldest := w.list.Front().Value.(*Timer)
	w.remove(oldest)
	w.early++
	oldest.when = c.Nanos()
	heap.Fix(&c.timers, oldest.at)
	return oldest.when
}

func (w *timeWaits) remove(t *Timer) {
	if t.timeWait != nil {
		w.list.Remove(t.timeWait)
		w.limit.total.Add(-1)
		t.timeWait = nil
	}
}

// IsTimeWait reports whether the timer counts towards the limit.
func (t *Timer) IsTimeWait() bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	return t.timeWait != nil
}

// CountTimeWaits changes the number of connections in TIME-WAIT that have no timer of their own. They count towards the limit,
// and their owner keeps it by [Clock.EndsEarly].
func (c *Clock) CountTimeWaits(change int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeWaits.other += change
	c.timeWaits.limit.total.Add(int64(change))
}

// EndsEarly reports whether such a connection, which would last until end, has to make room for one more. That is so if the limit is
// reached and no timer is older. The connection then counts as ended early.
func (c *Clock) EndsEarly(end int64) bool {
	w := &c.timeWaits
	if w.limit.total.Load() < int64(w.limit.Max) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if oldest := w.list.Front(); oldest != nil && oldest.Value.(*Timer).when < end {
		return false
	}
	w.early++
	return true
}

// Reopen is called by the IP layer with each SYN for the connection in TIME-WAIT that has this timer. It
// ends the connection if the SYN is new, or is the second one that seems old: such a peer has restarted, and
// tries again. Linux waits for that peer's reset instead. But resets in TIME-WAIT are better ignored (RFC 1337),
// and if a firewall drops them, a peer with gVisor's TCP would answer each ACK by a burst of SYNs.
//
// The connection ends by its timer, because Abort would discard the bytes that the program has not read.
func (t *Timer) Reopen(isNew bool) (ended bool) {
	ended, t.gotSYN = isNew || t.gotSYN, true
	if ended && t.Stop() {
		t.f()
	}
	return ended
}

// TimeWaits returns how many connections are in these states, and how many have ended
// early.
func (c *Clock) TimeWaits() (n int, early uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.timeWaits.list.Len() + c.timeWaits.other, c.timeWaits.early
}

// SetTimeWait gives gVisor's TCP the duration by which a Clock recognises the timers of these states.
func SetTimeWait(st *stack.Stack) error {
	wait, linger := tcpip.TCPTimeWaitTimeoutOption(TimeWait), tcpip.TCPLingerTimeoutOption(TimeWait)
	for _, o := range []tcpip.SettableTransportProtocolOption{&wait, &linger} {
		if err := st.SetTransportProtocolOption(tcp.ProtocolNumber, o); err != nil {
			return gv.Errno(err)
		}
	}
	return nil
}
