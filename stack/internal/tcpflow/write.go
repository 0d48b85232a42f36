package tcpflow

import (
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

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
