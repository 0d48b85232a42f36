package tcpflow

import (
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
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
	if f.conn.IsClosed() {
		f.remove()
		return
	}
	if f.conn.InTimeWaitOrOrphaned() || f.conn.IsDueBefore(f.timerAt) {
		f.armTimer()
	}
	if owes := f.conn.AckNeed() != tcpconn.NoAck && !f.blocked; owes != f.owes { // a blocked flow waits in its line instead
		f.setOwes(owes)
	}
	if f.conn.State() == tcpconn.TimeWait {
		f.shrink()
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
	f.conn.SetPathMSS(f.followPathMTU()) // it may have expired, or another flow may have learned it
	f.resolvedAt = now
	f.path.Resolve(f.fs.env.Link(f.path.Route.OutgoingNIC()))
}

// followRoutes finds the flow's route again if the routes may have changed.
func (f *Flow) followRoutes() {
	if f.epoch == f.fs.epoch {
		return
	}
	f.epoch, f.rxBridge = f.fs.epoch, nil
	f.path.Resolve(nil)
	f.fs.reroute(&f.path, &f.key, f.nic)
	f.conn.SetPathMSS(f.followPathMTU())
}

// followPathMTU sets or clears "don't fragment" as the path MTU requires, and returns the longest segment for the path.
func (f *Flow) followPathMTU() (mss int) {
	n, mayFragment := f.fs.ip.MaxPayload(f.fs.st, f.path.Route)
	if mayFragment && !f.path.MayFragment {
		f.path.NextID = uint16(f.fs.handshakes.random.Uint64())
	}
	f.path.MayFragment = mayFragment
	return n - header.TCPMinimumSize
}

// reroute gives a path the present route of its connection. If there is none, the old one stays.
func (fs *Set) reroute(p *bridge.Path, key *bridge.FlowKey, nic tcpip.NICID) {
	if r, err := fs.routeOf(key, nic); err == nil {
		p.Route.Release()
		p.Route = r
	}
}

func (fs *Set) routeOf(key *bridge.FlowKey, nic tcpip.NICID) (*stack.Route, error) {
	id := key.ID()
	return fs.env.Route(bridge.RouteKey{NIC: nic, Local: id.LocalAddress, Remote: id.RemoteAddress})
}

// blockedFlows are the flows that have segments for which their device had no room. All flows of a host may be blocked at
// once, as when it sends one message to all its clients. So a turn tries only the first ones of each device.
type blockedFlows struct {
	lines []*line // one for each device that has ever been full
	n     int     // the flows in all of them
}

// A line has the flows that wait for one device. A flow that has sent something goes to the end.
type line struct {
	ilist.List[Flow]
	bridge *bridge.Bridge
	epoch  uint64             // Set.epoch when all of them were last tried
	trying ilist.Cursor[Flow] // of send, which must not allocate
}

// block puts a flow into the line of its device. It keeps its place there, unless it has just sent something.
func (b *blockedFlows) block(f *Flow, sent bool) {
	br := f.path.Bridge()
	if f.blocked = true; !sent && f.line != nil && f.line.bridge == br {
		return
	}
	b.remove(f)
	i := slices.IndexFunc(b.lines, func(l *line) bool { return l.bridge == br })
	if i < 0 {
		i, b.lines = len(b.lines), append(b.lines, &line{bridge: br})
	}
	f.line = b.lines[i]
	f.line.Add(&f.inLine, f)
	b.n++
}

func (b *blockedFlows) remove(f *Flow) {
	if f.line != nil {
		f.line.Remove(&f.inLine)
		f.line = nil
		b.n--
	}
}

// send lets the flows of each line send until the device is full again, and reports whether one has sent something. After
// a change of the routes it tries all of them, because some may have another device now.
func (b *blockedFlows) send(need tcpconn.AckNeed, epoch uint64) (sent bool) {
	for _, l := range b.lines {
		w := &l.trying
		w.Begin(&l.List)
		for f := w.Next(); f != nil; f = w.Next() {
			if f.send(need) {
				sent = true
				f.notify()
			}
			if !f.blocked {
				b.remove(f)
			} else if f.line == l && l.epoch == epoch {
				break
			}
		}
		w.Stop()
		l.epoch = epoch
	}
	return sent
}

// WriteFrom adds as many bytes of data to the stream as there is room for, sends them, and returns their number.
func (f *Flow) WriteFrom(data opbuf.Source) (n int, err error) {
	if data.Len() == 0 {
		return f.conn.Write(nil, f.now())
	}
	f.followLevel()
	for k := 1; k > 0 && data.Len() > 0; n += k {
		k, err = f.conn.Write(data.Next(), f.now())
		data.Advance(k)
	}
	if n > 0 {
		f.send(tcpconn.AckNow)
	}
	return n, err
}

// IsWritable reports whether a write would not wait.
func (f *Flow) IsWritable() bool { return f.conn.IsWritable() }

// HasRoom reports whether Append may be called with n bytes. While a device has a backlog, that is at most one segment.
func (f *Flow) HasRoom(n int, backlog bool) bool {
	if f.conn.State() > tcpconn.CloseWait || f.blocked || backlog && n > f.conn.MSS() {
		return false
	}
	f.followLevel()
	return n <= f.conn.WriteRoom()
}

// Append adds bytes to the stream. A call of SendNow or SendLater must follow.
func (f *Flow) Append(p []byte, now int64) { f.conn.Append(p, now) }

// SendLater leaves the appended bytes to the next [Set.Send].
func (f *Flow) SendLater() {
	f.countMemory()
	f.markChanged()
}

// SendNow sends the appended bytes and rings the device's doorbell. It reports whether packets are left for a flush.
func (f *Flow) SendNow() (waiting bool) {
	f.transmit(tcpconn.AckNow)
	waiting = f.path.Bridge() == nil || f.path.Bridge().SendFrames() // first, because the peer waits for it
	f.countMemory()
	f.endStep()
	return waiting || f.blocked
}

// Acked returns how many bytes of the stream the peer has acknowledged.
func (f *Flow) Acked() int64 { return f.conn.Acked() }

// HasUnacked reports whether the peer has not acknowledged all bytes that were written.
func (f *Flow) HasUnacked() bool { return f.conn.Unacked() > 0 }

// AwaitAcks is HasUnacked. The owner is notified when the result changes, as after every change.
func (f *Flow) AwaitAcks() (unacked bool) { return f.HasUnacked() }

// AwaitFinAck does nothing, because the owner is notified after every change.
func (f *Flow) AwaitFinAck() {}
