package tcpflow

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A closed flow in TIME-WAIT is replaced by a remnant, which is small and has no pointers. As flows, such connections would be
// most of the heap of a server with short connections, and each garbage collection would scan them all.

// A remnant keeps the addresses of its connection reserved, and answers late segments.
type remnant struct {
	tcpconn.TimeWaitState
	key       bridge.FlowKey
	nic       tcpip.NICID
	hold      binding.Hold
	ttl, dscp uint8
}

// timeWaits are the remnants of a Set.
type timeWaits struct {
	remnants remnants
	lastEnd  int64        // of all remnants
	timer    timers.Timer // for the oldest, or earlier
	conn     tcpconn.Conn // of the remnant that has a segment
}

const (
	// lateEnd is how much later than its time a remnant may end. Remnants end in the order in which they were made, and a program
	// may close a socket after TIME-WAIT has begun. If that is later still, the connection stays a flow.
	lateEnd = time.Second
	// turnRemnants is how many remnants end in one turn.
	turnRemnants = 256
)

// shrink replaces the flow by a remnant, if it is closed and in TIME-WAIT.
func (f *Flow) shrink() {
	fs, m := f.fs, remnant{key: f.key, nic: f.nic, hold: f.hold, ttl: f.path.TTL, dscp: f.path.DSCP}
	if !m.Save(&f.conn) || !f.timer.IsTimeWait() { // the limit may have ended it already
		return
	}
	if m.End()+int64(lateEnd) < fs.timeWaits.lastEnd {
		return
	}
	fs.timeWaits.lastEnd = max(fs.timeWaits.lastEnd, m.End())
	f.hold = binding.NotHeld // the remnant has the addresses now
	f.remove()
	if fs.timeWaits.remnants.add(m); fs.timeWaits.remnants.len() == 1 {
		fs.timeWaits.timer.Set(m.End(), false)
	}
	fs.count.Add(1)
	fs.clock.CountTimeWaits(1)
}

// endRemnant removes a remnant, and frees its port.
func (fs *Set) endRemnant(m *remnant) {
	fs.ports.Release(&m.key, m.hold)
	fs.count.Add(-1)
	fs.clock.CountTimeWaits(-1)
	if fs.timeWaits.remnants.remove(m.key); fs.timeWaits.remnants.len() == 0 {
		fs.timeWaits.timer.Stop()
	}
}

func (fs *Set) expireRemnants() {
	w, now := &fs.timeWaits, fs.clock.Present()
	for n := 0; w.remnants.len() > 0; n++ {
		m := w.remnants.oldest()
		if m.End() > now || n == turnRemnants {
			w.timer.Set(m.End(), false)
			return
		}
		fs.endRemnant(m)
	}
}

// makeRoomToWait is called before one more flow counts towards Limits.TimeWait. The clock ends the oldest connection that has a
// timer, but it does not know the remnants.
func (fs *Set) makeRoomToWait() {
	if m := fs.timeWaits.remnants.oldest(); m != nil && fs.clock.EndsEarly(m.End()) {
		fs.endRemnant(m)
	}
}

// receiveLate passes a segment to the remnant with its addresses. It returns false if there is none, or if the segment is a SYN
// that has ended TIME-WAIT.
func (fs *Set) receiveLate(key *bridge.FlowKey, s *tcpconn.Segment) (taken bool) {
	w, now := &fs.timeWaits, fs.clock.Present()
	m := w.remnants.find(*key)
	if m == nil {
		return false
	}
	m.Restore(&w.conn, &fs.shared)
	if !w.conn.Receive(s, nil, now) {
		fs.numbers.reopened.add(*key, w.conn.SendNext())
		fs.endRemnant(m)
		return false
	}
	if w.conn.NextAck(&fs.out, now) {
		fs.answerLate(m)
	}
	end := m.End()
	if m.Save(&w.conn); m.End() != end { // a repeated FIN has restarted TIME-WAIT
		w.remnants.renew(*key)
		w.lastEnd = m.End()
	}
	return true
}

func (fs *Set) answerLate(m *remnant) {
	id := m.key.ID()
	r, err := fs.env.RouteBack(bridge.RouteKey{NIC: m.nic, Local: id.LocalAddress, Remote: id.RemoteAddress})
	if err == nil {
		fs.sendAlone(&bridge.Path{Route: r, SrcPort: id.LocalPort, DstPort: id.RemotePort, TTL: m.ttl, DSCP: m.dscp})
		r.Release()
	}
}
