package stack

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// write is socket.writeStream for a flow.
func (f *flow) write(data opbuf.Source) (n int, err error) {
	if data.Len() == 0 {
		return f.Write(nil, f.now())
	}
	f.followLevel()
	for k := 1; k > 0 && data.Len() > 0; n += k {
		k, err = f.Write(data.Next(), f.now())
		data.Advance(k)
	}
	if n > 0 {
		f.send(tcpconn.AckNow)
	}
	return n, err
}

// send sends what the flow may send, as far as the device has room, and an acknowledgement if that is at least as
// urgent as need. It follows each change of the connection, and reports whether it has sent something.
func (f *flow) send(need tcpconn.AckNeed) (sent bool) {
	if f.path.Route == nil {
		f.countMemory() // a close has dropped the unread bytes
		return false
	}
	if f.blocked = false; f.MaySend() || f.AckNeed() >= need {
		sent = f.transmit(need)
	}
	f.countMemory()
	f.endStep()
	return sent
}

// endStep brings the timer and the host's lists up to date with the connection.
func (f *flow) endStep() {
	if f.IsOver() {
		f.remove()
		return
	}
	if f.OnlyWaits() || f.IsDueBefore(f.timerAt) {
		f.armTimer()
	}
	if owes := f.AckNeed() != tcpconn.NoAck; owes != f.owes {
		f.setOwes(owes)
	}
}

func (f *flow) transmit(need tcpconn.AckNeed) (sent bool) {
	fs := f.fs
	now := fs.h.clock.Present()
	if f.epoch != fs.epoch || now-f.resolvedAt >= int64(resolveInterval) || f.path.Bridge() == nil {
		f.resolve(now)
	}
	for f.path.IsFree() {
		if !f.Next(&fs.out, now) && (f.AckNeed() < need || !f.NextAck(&fs.out, now)) {
			return sent
		}
		if f.path.Send(&fs.out, f.MSS()); f.path.Bridge() != nil {
			fs.packetsOut++
		}
		if sent = true; !f.MaySend() && f.AckNeed() < need {
			return true
		}
	}
	fs.blocked.block(f, sent)
	return sent
}

// setOwes records that the flow has begun or ceased to owe an acknowledgement.
func (f *flow) setOwes(owes bool) {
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

// send calls send for the flows that are blocked or due, or owe an acknowledgement that is as urgent as need. It notifies their sockets,
// and reports whether one has sent something.
func (fs *flows) send(need tcpconn.AckNeed) bool {
	return (len(fs.due) > 0 || fs.blocked.n > 0 || need == tcpconn.AckLater && fs.owed > 0) && fs.sendDue(need)
}

func (fs *flows) sendDue(need tcpconn.AckNeed) (sent bool) {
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
func (f *flow) resolve(now int64) {
	f.followRoutes()
	f.resolvedAt = now
	if h := f.fs.h; h.bypassesIP {
		f.path.Resolve(h.bridgeOf(f.path.Route.OutgoingNIC()))
	}
}

// followRoutes finds the flow's route again if the routes may have changed. If there is none, the old one stays.
func (f *flow) followRoutes() {
	if f.epoch == f.fs.epoch {
		return
	}
	f.epoch, f.rxBridge = f.fs.epoch, nil
	f.path.Resolve(nil)
	if r := f.findRoute(); r != nil {
		f.path.Route.Release()
		f.path.Route = r
		f.ShrinkMSS(int(r.MTU()) - header.TCPMinimumSize)
	}
}

func (f *flow) findRoute() *stack.Route {
	local, peer := f.addresses()
	if h := f.fs.h; h.bypassesIP && h.intercepts.transit == nil { // a cached route would keep a borrowed address
		if r := h.routeCache.Acquire(bridge.RouteKey{NIC: f.nic, Local: local.Addr, Remote: peer.Addr}); r != nil {
			return r
		}
	}
	r, _ := f.fs.h.st.FindRoute(f.nic, local.Addr, peer.Addr, gv.Protocol(gv.IP(peer.Addr)), false)
	return r
}
