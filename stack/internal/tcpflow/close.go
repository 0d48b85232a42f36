package tcpflow

import (
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// Shutdown sends a FIN after the bytes that were written, if how includes api.ShutWrite. It returns ENOTCONN if the
// connection has ended.
func (f *Flow) Shutdown(how api.Shut) error {
	if f.conn.State() >= tcpconn.TimeWait {
		return syscall.ENOTCONN
	}
	if how&api.ShutWrite != 0 {
		f.conn.CloseWrite(f.now())
		f.markChanged()
	}
	return nil
}

// RefuseData makes bytes that arrive from now on reset the connection.
func (f *Flow) RefuseData() { f.conn.Refuse() }

// Reset ends the connection with a reset. Later calls return err.
func (f *Flow) Reset(err error) {
	f.sendBeforeReset()
	f.conn.Abort(err)
	f.markChanged()
	f.send(tcpconn.AckNow)
}

// Release ends the program's use of the connection. The bytes that were written are still sent, unless api.Linger is 0.
func (f *Flow) Release() {
	if f.linger == 0 {
		f.Reset(nil)
		return
	}
	if f.conn.Unread() > 0 {
		f.sendBeforeReset()
	}
	f.conn.Close(f.now())
	f.markChanged()
}

// sendBeforeReset sends the bytes that [Flow.SendLater] has deferred, because a reset discards all that is not sent. On
// Linux they would have left during the write, and servers rely on that to send an error before they close.
func (f *Flow) sendBeforeReset() {
	if f.isDue {
		f.send(tcpconn.AckNow)
	}
}

// Orphan is called when the socket was closed. It returns true, because a flow calls Owner.Over when its connection is over.
func (f *Flow) Orphan() (reportsEnd bool) { return true }

// abandonedAfter is for how long a closed connection must have made no progress before a limit may end it.
const abandonedAfter = time.Minute

// Reclaim resets the connection if its peer has vanished or has stopped reading. The caller is at a limit, and the program
// has closed the socket. It can no longer end the connection, so a few peers could otherwise hold all that the host has (RFC 6429).
func (f *Flow) Reclaim() {
	if f.conn.Stalled(f.now()) >= abandonedAfter {
		f.Reset(syscall.ECONNABORTED)
	}
}

// Abandon sends the segment that is due, if any, and removes the flow without a reset. It is for a
// host that closes, and may be called more than once.
func (f *Flow) Abandon() {
	f.send(tcpconn.AckLater)
	if f.blocked {
		f.queueLastSegment()
	}
	f.remove()
}

// remove ends a flow whose connection is over, and frees its port.
func (f *Flow) remove() {
	fs := f.fs
	if f.path.Route == nil {
		return
	}
	fs.table.remove(f)
	fs.count.Add(-1)
	f.timer.Stop()
	f.reportIfOver()
	f.endShare()
	fs.ports.Release(&f.key, f.hold)
	f.path.Route.Release()
	f.path, f.blocked = bridge.Path{}, false
	fs.blocked.remove(f)
	if f.owes {
		f.setOwes(false)
	}
}

// queueLastSegment sends the reset or the ACK for which the device had no room through gVisor's IP layer. The segment then
// waits in the backlog, and the flow can end.
func (f *Flow) queueLastSegment() {
	if out, now := &f.fs.out, f.now(); f.conn.Next(out, now) || f.conn.NextAck(out, now) {
		f.path.Resolve(nil)
		f.path.Send(out, f.conn.MSS())
	}
}
