package tcpflow

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// send sends what the flow may send, as far as the device has room, and an ACK if that is at least as
// urgent as need. It follows each change of the connection, and reports whether it has sent something.
func (f *Flow) send(need tcpconn.AckNeed) (sent bool) {
	if f.path.Route == nil {
		f.countMemory() // a close has dropped the unread bytes
		return false
	}
	if f.blocked = false; f.conn.MaySend() || f.conn.AckNeed() >= need {
		sent = f.transmit(need)
	}
	f.countMemory()
	f.endStep()
	return sent
}

// endStep brings the timer and the lists of the Set up to date with the connection.
func (f *Flow) endStep() {
	if f.conn.IsOver() {
		f.remove()
		return
	}
	if f.conn.OnlyWaits() || f.conn.IsDueBefore(f.timerAt) {
		f.armTimer()
	}
	if owes := f.conn.AckNeed() != tcpconn.NoAck && !f.blocked; owes != f.owes { // a blocked flow waits in its line instead
		f.setOwes(owes)
	}
}

func (f *Flow) transmit(need tcpconn.AckNeed) (sent bool) {
	fs := f.fs
	now := fs.clock.Present()
	if f.epoch != fs.epoch || now-f.resolvedAt >= int64(resolveInterval) || f.path.Bridge() == nil {
		f.resolve(now)
	}
	for f.path.IsFree() {
		if !f.conn.Next(&fs.out, now) && (f.conn.AckNeed() < need || !f.conn.NextAck(&fs.out, now)) {
			return sent
		}
		if f.path.Send(&fs.out, f.conn.MSS()); f.path.Bridge() != nil {
			fs.packetsOut++
		}
		if sent = true; !f.conn.MaySend() && f.conn.AckNeed() < need {
			return true
		}
	}
	fs.blocked.block(f, sent)
	return sent
}

// setOwes records that the flow has begun or ceased to owe an ACK.
func (f *Flow) setOwes(owes bool) {
	fs := f.fs
	if f.owes = owes; owes {
		fs.owed++
		fs.owing = append(fs.owing, f)
	} else if fs.owed--; fs.owed == 0 {
		for n := len(fs.owing) - 1; n >= 0; n-- { // most often there is one, and clear is a call
			fs.owing[n] = nil
		}
		fs.owing = fs.owing[:0]
	}
}

// OwesAcks reports whether a flow has a pending ACK.
func (fs *Set) OwesAcks() bool { return fs.owed > 0 }

// Send lets the flows send that have changed, wait for a device, or owe an ACK that is at least as urgent as need. It notifies
// their owners, and reports whether a flow has sent something.
func (fs *Set) Send(need tcpconn.AckNeed) bool {
	return (len(fs.due) > 0 || fs.blocked.n > 0 || need == tcpconn.AckLater && fs.owed > 0) && fs.sendDue(need)
}

func (fs *Set) sendDue(need tcpconn.AckNeed) (sent bool) {
	if need == tcpconn.AckLater {
		for _, f := range fs.owing {
			if f.owes {
				f.owes = false // endStep finds out again
				f.markDue()
			}
		}
		clear(fs.owing)
		fs.owing, fs.owed = fs.owing[:0], 0
	}
	sent = fs.blocked.n > 0 && fs.blocked.send(need, fs.epoch)
	for i := 0; i < len(fs.due); i++ {
		f := fs.due[i]
		fs.due[i] = nil
		sends := f.send(need)
		if sent = sent || sends; f.changed || sends {
			f.changed = false
			f.notify()
		}
		f.isDue = false
	}
	fs.due = fs.due[:0]
	return sent
}

// resolveInterval is how often a flow that sends checks its neighbour, and confirms that it is reachable (RFC 4861, section
// 7.3.1). An entry is valid for 15 seconds at least.
const resolveInterval = time.Second

// resolve brings the flow's path up to date.
func (f *Flow) resolve(now int64) {
	f.followRoutes()
	f.resolvedAt = now
	f.path.Resolve(f.fs.env.Link(f.path.Route.OutgoingNIC()))
}

// followRoutes finds the flow's route again if the routes may have changed. If there is none, the old one stays.
func (f *Flow) followRoutes() {
	if f.epoch == f.fs.epoch {
		return
	}
	f.epoch, f.rxBridge = f.fs.epoch, nil
	f.path.Resolve(nil)
	if r := f.findRoute(); r != nil {
		f.path.Route.Release()
		f.path.Route = r
		f.conn.ShrinkMSS(int(r.MTU()) - header.TCPMinimumSize)
	}
}

func (f *Flow) findRoute() *stack.Route {
	id := f.key.ID()
	return f.fs.env.Route(bridge.RouteKey{NIC: f.nic, Local: id.LocalAddress, Remote: id.RemoteAddress})
}
